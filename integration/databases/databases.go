// Package databases gives tests and benchmarks real SQL databases: PostgreSQL, PgBouncer in
// transaction mode, and MariaDB. The servers are processes on 127.0.0.1, from Debian's packages.
// They die with the test binary, however it ends.
//
//	db := databases.Start(t).Postgres(t).Open(t)
//
// A test is skipped if a server is not installed. With CI=true it fails. The package registers the
// drivers "pgx", "postgres" and "mysql".
package databases

import (
	"database/sql"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "github.com/lib/pq"
)

// Set is one PostgreSQL and one MariaDB, each started at its first use. Parallel tests may share
// it: each call gives a new, empty database. To share the servers in a package, make a Set a
// variable, and Close it in TestMain.
type Set struct {
	// NoSync makes commits quick and not durable. Leave it off in a benchmark.
	NoSync bool
	// MariaDBFlags are further flags of mariadbd, for settings that cannot be changed later.
	MariaDBFlags []string

	postgres, mariaDB lazy
	created           atomic.Int64 // numbers the databases
	stopped           atomic.Bool  // PostgreSQL is down, so databases cannot be dropped
}

// Start returns a Set with durable commits that ends with the test.
func Start(t testing.TB) *Set {
	s := new(Set)
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Errorf("databases: %v", err)
		}
	})
	return s
}

// Postgres returns a new database on PostgreSQL, which takes 500 connections.
func (s *Set) Postgres(t testing.TB) Database {
	t.Helper()
	addr := s.postgres.addr(t, func() (*server, error) { return startPostgres(s.NoSync) })
	return s.create(t, Database{Driver: PGX, Addr: addr, Name: "postgres"}, " WITH (FORCE)")
}

// PgBouncer returns a new database on PostgreSQL, behind a PgBouncer of its own in transaction mode
// with 20 server connections. Tests cannot share one: version 1.18 crashes if a client leaves while
// its cancel request is under way, as it may when a test ends.
func (s *Set) PgBouncer(t testing.TB) Database {
	t.Helper()
	d := s.Postgres(t)
	pooler, err := startPgBouncer(d.Addr)
	requireStarted(t, err)
	t.Cleanup(func() {
		if t.Failed() && pooler.hasExited() {
			t.Logf("databases: PgBouncer has crashed; its log:\n%s", pooler.log())
		}
		if err := pooler.close(); err != nil {
			t.Errorf("databases: %v", err)
		}
	})
	d.Addr, d.pooler = pooler.addr, pooler
	return d
}

// MariaDB returns a new database on MariaDB, which takes 500 connections.
func (s *Set) MariaDB(t testing.TB) Database {
	t.Helper()
	addr := s.mariaDB.addr(t, func() (*server, error) { return startMariaDB(s.NoSync, s.MariaDBFlags) })
	return s.create(t, Database{Driver: MySQL, Addr: addr}, "")
}

// StopPostgres ends PostgreSQL for good, and leaves PgBouncer running. Use it only on a Set that no
// other test shares.
func (s *Set) StopPostgres() error {
	s.stopped.Store(true)
	return s.postgres.close()
}

// RestartPostgres shuts PostgreSQL down as an operator's restart does, calls whileDown, and starts
// the server again with its data and address. Use it only on a Set that no other test shares.
func (s *Set) RestartPostgres(whileDown func()) error {
	if s.postgres.server == nil {
		return errors.New("PostgreSQL has not been started")
	}
	s.stopped.Store(true) // whileDown may end the test
	if err := s.postgres.server.restart(syscall.SIGINT, whileDown); err != nil {
		return err
	}
	s.stopped.Store(false)
	return nil
}

// Close ends PostgreSQL and MariaDB, and removes their data. A PgBouncer ends with its test.
func (s *Set) Close() error {
	return errors.Join(s.postgres.close(), s.mariaDB.close())
}

// create makes a database beside admin, and drops it with the test.
func (s *Set) create(t testing.TB, admin Database, dropOptions string) Database {
	t.Helper()
	d := admin
	d.Name = fmt.Sprint("test", s.created.Add(1))
	if err := admin.exec("CREATE DATABASE " + d.Name); err != nil {
		t.Fatalf("databases: %v", err)
	}
	t.Cleanup(func() {
		if err := admin.exec("DROP DATABASE " + d.Name + dropOptions); err != nil && !s.stopped.Load() {
			t.Errorf("databases: %v", err)
		}
	})
	return d
}

// Driver is the name of a driver of database/sql.
type Driver string

// The drivers.
const (
	PGX   Driver = "pgx"
	PQ    Driver = "postgres"
	MySQL Driver = "mysql"
)

// Database says how to reach a database. Change Driver in a copy for lib/pq, or Addr for a proxy.
type Database struct {
	Driver Driver
	Addr   string // host:port
	Name   string

	pooler *server // nil without PgBouncer
}

// DSN returns the data source name for the driver. It has a query part, so further parameters
// follow an &.
func (d Database) DSN() string {
	if d.Driver == MySQL {
		return fmt.Sprintf("root@tcp(%s)/%s?parseTime=true", d.Addr, d.Name)
	}
	dsn := fmt.Sprintf("postgres://postgres@%s/%s?sslmode=disable", d.Addr, d.Name)
	switch { // before 1.21, PgBouncer cannot keep a prepared statement between transactions
	case d.pooler != nil && d.Driver == PGX:
		dsn += "&default_query_exec_mode=exec"
	case d.pooler != nil:
		dsn += "&binary_parameters=yes"
	}
	return dsn
}

// Open returns a pool of connections that is closed with the test.
func (d Database) Open(t testing.TB) *sql.DB {
	t.Helper()
	db, err := sql.Open(string(d.Driver), d.DSN())
	if err != nil {
		t.Fatalf("databases: %v", err)
	}
	t.Cleanup(func() { _ = db.Close() })
	return db
}

func (d Database) exec(statement string) error {
	db, err := sql.Open(string(d.Driver), d.DSN())
	if err != nil {
		return err
	}
	defer db.Close()
	_, err = db.Exec(statement)
	return err
}

// lazy is a server that is started at its first use.
type lazy struct {
	once   sync.Once // sets the fields below
	server *server
	err    error
}

// addr returns the server's address, or ends the test.
func (l *lazy) addr(t testing.TB, start func() (*server, error)) string {
	t.Helper()
	l.once.Do(func() { l.server, l.err = start() })
	requireStarted(t, l.err)
	return l.server.addr
}

// requireStarted ends the test if err, the result of a server's start, is not nil.
func requireStarted(t testing.TB, err error) {
	t.Helper()
	if errors.Is(err, exec.ErrNotFound) && os.Getenv("CI") != "true" {
		t.Skipf("databases: %v", err)
	}
	if err != nil {
		t.Fatalf("databases: %v", err)
	}
}

func (l *lazy) close() error {
	l.once.Do(func() { l.err = errors.New("the set is closed") })
	if l.server == nil {
		return nil
	}
	return l.server.close()
}
