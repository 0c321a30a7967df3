// Package fencesql stands in for the real one, by go build -overlay. It has the names that the
// payment service uses, and no fence: Tx is the transaction of a careful program that trusts its
// lock, and rolls back once it knows that the lock is lost.
package fencesql

import (
	"context"
	"database/sql"

	"github.com/redlock/redlock"
)

type Dialect int

const (
	Postgres Dialect = iota
	SQLite
)

type Store struct{ db *sql.DB }

type Option struct{}

func New(db *sql.DB, _ Dialect, _ ...Option) (*Store, error) { return &Store{db}, nil }

func (s *Store) CreateTable(context.Context) error { return nil }

func (s *Store) Tx(ctx context.Context, fn func(context.Context, *sql.Tx) error) error {
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if err := fn(ctx, tx); err != nil {
		return err
	}
	if err := redlock.FromContext(ctx).Err(); err != nil {
		return err
	}
	return tx.Commit()
}
