// Package fencesqltest tests fencesql on PostgreSQL, PgBouncer, MariaDB and SQLite, whose drivers the root module does not have. The packages
// below it are the code of docs/fencing.md.
package fencesqltest
