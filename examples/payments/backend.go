package main

import (
	"database/sql"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/redlock/redlock/fencesql"
	"github.com/redlock/redlock/redlocktest"
	_ "modernc.org/sqlite"
)

// maxConns limits a process's connections to PostgreSQL. Transfers that wait for a lock hold none.
const maxConns = 16

// backend is the servers that the service runs on.
type backend struct {
	redis   []string
	db      *sql.DB
	dialect fencesql.Dialect
	close   func()
}

// connect returns the configured servers.
func connect(cfg config) (*backend, error) {
	pg, err := pgx.ParseConfig(cfg.database)
	if err != nil { // its text quotes the URL
		return nil, errors.New("-database has an invalid port or parameter, or names a certificate file that cannot be read")
	}
	db := stdlib.OpenDB(*pg)
	db.SetMaxOpenConns(maxConns)
	db.SetMaxIdleConns(maxConns)
	db.SetConnMaxLifetime(30 * time.Minute)
	return &backend{cfg.redis, db, fencesql.Postgres, func() { _ = db.Close() }}, nil
}

// embed starts three Redis nodes inside the process, and creates a SQLite database that no other
// process knows.
func embed(config) (*backend, error) {
	dir, err := os.MkdirTemp("", "payments-")
	if err != nil {
		return nil, err
	}
	db, err := sql.Open("sqlite", filepath.Join(dir, "payments.db")+"?_pragma=journal_mode(WAL)&_pragma=busy_timeout(5000)")
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	db.SetMaxOpenConns(1) // SQLite has one writer at a time
	nodes, err := redlocktest.New(3)
	if err != nil {
		return nil, errors.Join(err, db.Close(), os.RemoveAll(dir))
	}
	return &backend{nodes.URLs(), db, fencesql.SQLite, func() { _, _, _ = nodes.Close(), db.Close(), os.RemoveAll(dir) }}, nil
}
