// Package operations tests what an operator meets on real servers: permissions, TLS, server errors,
// other clients, inspection and drills.
package operations
