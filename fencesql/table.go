package fencesql

import (
	"context"
	"fmt"
)

// CreateTable creates the table unless it exists, and checks its columns. Any number of processes
// may call it at once. If the table exists, it needs no permission to create one. Tx needs SELECT,
// INSERT and UPDATE on the table, and on PostgreSQL USAGE on its schema. The table gets a row for
// each resource: if you keep locking new names, call [Store.Prune] regularly.
//
// On PostgreSQL it accepts a table in any schema of the search_path, and creates a missing one in
// the first. If your services connect with different roles or search paths, give WithTable a
// schema, or each may get a table of its own, and they will not fence each other.
func (s *Store) CreateTable(ctx context.Context) error {
	if ctx == nil {
		return errNilContext
	}
	// Look first: IF NOT EXISTS looks only in the schema in which it would create, and a new table
	// there would hide the one that others use.
	err := s.readTable(ctx)
	if err == nil || !s.dialect.lacksTable(err) {
		return s.unreadable(err)
	}
	if err := s.dialect.checkHidden(ctx, queryRowOf(s.db), s.name); err != nil {
		return fmt.Errorf("fencesql: create table %s: %w", s.table, err)
	}
	// The result decides: on PostgreSQL, IF NOT EXISTS fails if another process is quicker.
	_, created := s.db.ExecContext(ctx, s.CreateTableSQL())
	switch err := s.readTable(ctx); {
	case err == nil || created == nil:
		return s.unreadable(err)
	case s.dialect.lacksPermission(created):
		return fmt.Errorf("fencesql: create table %s: grant CREATE, or add Store.CreateTableSQL to your migrations: %w", s.table, created)
	default:
		return fmt.Errorf("fencesql: create table %s: %w", s.table, created)
	}
}

// CreateTableSQL returns the statement of CreateTable, for a migration tool. The directory testdata
// of this package has it for each dialect.
//
// The format is stable. The column fence is the highest fencing token, and claimed_at is the
// database's time of the last claim. The columns resource and owner are the first 16 bytes of the
// SHA-256 of the resource's name and of Lock.Token.
func (s *Store) CreateTableSQL() string { return s.dialect.createTable(s.table) }

func (s *Store) readTable(ctx context.Context) error {
	_, err := s.db.ExecContext(ctx, "SELECT "+columns+" FROM "+s.table+" WHERE 1 = 0")
	return err
}

// unreadable returns CreateTable's error for that of readTable, which may be nil.
func (s *Store) unreadable(err error) error {
	switch {
	case err == nil:
		return nil
	case s.dialect.lacksColumn(err):
		return fmt.Errorf("fencesql: cannot read table %s; if it has another purpose, choose a name with WithTable: %w", s.table, err)
	}
	return fmt.Errorf("fencesql: cannot read table %s: %w", s.table, s.explain(err))
}

// explain adds advice to an error of one of our statements.
func (s *Store) explain(err error) error {
	switch {
	case s.dialect.lacksTable(err):
		return fmt.Errorf("table %s is missing; call Store.CreateTable, or add Store.CreateTableSQL to your migrations: %w", s.table, err)
	case s.dialect.lacksPermission(err):
		return fmt.Errorf("grant SELECT, INSERT and UPDATE on table %s, DELETE for Prune, and on PostgreSQL USAGE on its schema; "+
			"if the table is missing, first add Store.CreateTableSQL to your migrations: %w", s.table, err)
	}
	return withoutDSN(err)
}
