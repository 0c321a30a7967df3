// Package manage has what operators and tests do to servers through plain clients, without a
// pool: initialise a keyspace, read its settings, and revoke a lock. No service links it.
package manage
