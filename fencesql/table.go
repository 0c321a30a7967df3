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
// Services with a table each would not fence each other. So CreateTable refuses to create one while
// another schema has a table of that name, unless [WithTable] names the schema. On PostgreSQL it
// uses a table in any schema of the search_path. On MySQL, where unrelated applications share a
// server, it only notices the databases on which the user was granted privileges, and none for an
// administrator.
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
	// The result decides, because creating fails if another process is quicker.
	created := s.dialect.create(ctx, s.db, s.name, s.CreateTableSQL())
	switch err := s.readTable(ctx); {
	case err == nil || created == nil:
		return s.unreadable(err)
	case s.dialect.lacksPermission(created):
		return fmt.Errorf("fencesql: create table %s: grant CREATE, or add Store.CreateTableSQL to your migrations: %w", s.table, created)
	default:
		return fmt.Errorf("fencesql: create table %s: %w", s.table, created)
	}
}

type dbOrTx interface {
	querier
	execer
}

// createOnly runs statement, unless the query otherSchema finds a schema with a table of this name.
func createOnly(ctx context.Context, on dbOrTx, otherSchema, name, statement string) error {
	var schema string
	if err := on.QueryRowContext(ctx, otherSchema, name).Scan(&schema); err != nil {
		return err
	}
	if schema != "" {
		return refusal("it exists in schema "+schema+", and a second one would not fence that one's users",
			fmt.Sprintf("pass WithTable(%q) and grant access to that table and schema, or name your own schema if you share no data", schema+"."+name))
	}
	return execIfAny(ctx, on, statement)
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
