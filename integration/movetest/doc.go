// Package movetest tests examples/move and the steps of docs/migration.md on servers, in real time.
package movetest
