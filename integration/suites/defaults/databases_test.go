package defaults

import (
	"bytes"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/redlock/redlock/fencesql"
	"github.com/redlock/redlock/integration/databases"
	"github.com/redlock/redlock/internal/testkit/relay"
	"github.com/stretchr/testify/require"
	"modernc.org/sqlite"
	sqlite3 "modernc.org/sqlite/lib"
)

const postgres = "PostgreSQL"

var sqlServers = databases.Set{NoSync: true}

// A database gives each cell a place for its accounts.
type database interface {
	// direct returns an address with the tables.
	direct(t *testing.T) address
	// holdUp holds the row's statement up, for those who use the address that it returns.
	holdUp(t *testing.T, direct address, r row) (address, obstacle)
}

// An obstacle holds up one statement.
type obstacle struct {
	reached func() bool
	remove  func() // may be called again
}

var allDatabases = []struct {
	name      string
	start     func(t *testing.T) database
	networked bool
}{
	{postgres, func(t *testing.T) database { return newServer(t, sqlServers.Postgres(t), fencesql.Postgres) }, true},
	{"MariaDB", func(t *testing.T) database { return newServer(t, sqlServers.MariaDB(t), fencesql.MySQL) }, true},
	{"SQLite", func(*testing.T) database { return files{} }, false},
}

// server is a database that all cells share.
type server struct {
	databases.Database
	dialect fencesql.Dialect
}

func newServer(t *testing.T, d databases.Database, dialect fencesql.Dialect) server {
	s := server{d, dialect}
	s.direct(t).mustOpen(t).createTables(t)
	return s
}

func (s server) direct(*testing.T) address { return address{string(s.Driver), s.DSN(), s.dialect} }

// holdUp stops the statement in a relay. It arrives even if its client has hung up by then.
func (s server) holdUp(t *testing.T, _ address, r row) (address, obstacle) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	g, dial := &gate{statement: []byte(r.work.holdUp), open: make(chan struct{})}, relay.To(func() string { return s.Addr })
	t.Cleanup(relay.Serve(l, func() (net.Conn, error) {
		conn, err := dial()
		return gatedConn{conn, g}, err
	}, nil))
	relayed := s
	relayed.Addr = l.Addr().String()
	return relayed.direct(t), obstacle{reached: g.reached.Load, remove: sync.OnceFunc(func() { close(g.open) })}
}

type gate struct {
	statement []byte
	reached   atomic.Bool
	open      chan struct{}
}

type gatedConn struct {
	net.Conn
	*gate
}

// Write takes a request that ends with the statement for that statement.
func (c gatedConn) Write(request []byte) (int, error) {
	if bytes.HasSuffix(bytes.ToUpper(bytes.TrimRight(request, "\x00")), bytes.ToUpper(c.statement)) {
		c.reached.Store(true)
		<-c.open
	}
	return c.Conn.Write(request)
}

// files gives each cell a file of its own, because SQLite has one writer at a time.
type files struct{}

func (files) direct(t *testing.T) address {
	dsn := fmt.Sprintf("file:%s?_pragma=synchronous(off)&_pragma=busy_timeout(%d)", filepath.Join(t.TempDir(), "db"), patience.Milliseconds())
	a := address{"sqlite", dsn, fencesql.SQLite}
	a.mustOpen(t).createTables(t)
	return a
}

// holdUp can only hold up a COMMIT, which waits for a reader. A waiting COMMIT shows in that it
// keeps new readers out, but only if it is this process's: here they share the reader's file lock.
func (files) holdUp(t *testing.T, direct address, r row) (address, obstacle) {
	count := func(row *sql.Row) error { return row.Scan(new(int)) }
	const query = "SELECT count(*) FROM accounts"
	db := direct.mustOpen(t).db
	reader, err := db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	require.NoError(t, count(reader.QueryRow(query)))
	newcomer, err := db.Conn(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { _ = newcomer.Close() })
	_, err = newcomer.ExecContext(t.Context(), "PRAGMA busy_timeout = 0")
	require.NoError(t, err)
	return direct, obstacle{
		reached: func() bool {
			if r.event.needsProcess() {
				return true
			}
			var refusal *sqlite.Error
			return errors.As(count(newcomer.QueryRowContext(t.Context(), query)), &refusal) && refusal.Code() == sqlite3.SQLITE_BUSY
		},
		remove: func() { _ = reader.Rollback() },
	}
}
