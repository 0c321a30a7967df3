// Package fencesqltest tests fencesql on PostgreSQL, PgBouncer, MariaDB and SQLite, whose drivers
// the root module does not have. It also tests the code of docs/fencing.md: examples/ledger and
// package snippets.
package fencesqltest
