// Package fencesql runs SQL transactions under a redlock lock, and has the database refuse those of
// an owner whose lock has passed to another. It works with PostgreSQL, MariaDB or MySQL, and
// SQLite, through database/sql, and with pgx's own pool ([TxPgx]). Your tables stay as they are.
//
//	err := pool.Do(ctx, "account:42", func(ctx context.Context) error {
//		return store.Tx(ctx, withdraw)
//	}, redlock.WithMaxWait(2*time.Second), redlock.WithMaxHold(10*time.Second))
//
// One table has a row for each resource, with the highest fencing token that the database has seen.
// Each transaction first claims the rows of its locks, and the database keeps these locked until
// the transaction has ended. So the transactions of a resource run one after another, in the order
// of their tokens, at any isolation level. That also holds if a process is paused, or if it unlocks
// while its COMMIT is on the way.
//
// Every writer of the protected data must go through this package, with the same resource names and
// table. The manual has a [complete example], and the [rules for your code].
//
// # Databases
//
// [Dialect] lists the supported versions. The tests use PostgreSQL 15 (also behind PgBouncer in
// transaction mode), MariaDB 10.11 and modernc.org/sqlite. On PostgreSQL, prefer pgx: lib/pq and
// bun's pgdriver can block on a silent server after their ctx was cancelled. In the queue of
// PgBouncer, lib/pq blocks until query_wait_timeout, which is two minutes by default. Prefer
// PgBouncer 1.21 or later: 1.18 to 1.20 can crash when a statement is cancelled.
//
// A single trial on three Galera writers (MariaDB 10.11) lost no update among overlapping owners,
// but many transactions failed with a conflict. Otherwise MySQL itself, poolers for MySQL, clusters
// with several writers and compatible databases are not tested. Three are known to differ:
//
//   - On TiDB, a claim is refused except in the pessimistic mode at READ COMMITTED.
//   - On Vitess, a claim is refused unless transaction_mode is 'single'.
//   - CockroachDB before 26.2 lacks the setting tcp_user_timeout, so every claim fails unless you
//     use WithIdleLimit(0).
//
// [complete example]: https://github.com/redlock/redlock/blob/main/docs/fencing.md#a-ledger
// [rules for your code]: https://github.com/redlock/redlock/blob/main/docs/fencing.md#rules-for-your-code
package fencesql

import (
	"database/sql"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// Store is a database with a table of fencing tokens. It is safe for concurrent use.
type Store struct {
	db      *sql.DB
	dialect dialect
	table   string // quoted
	options

	stalls      atomic.Int32               // above 0 while nothing is begun ahead, see ahead.discard
	lastBatcher atomic.Pointer[pgxBatcher] // spares TxPgx the inspection of its db
}

// New returns a Store on db. It does not connect, and db stays yours to close. The table must exist
// before the first Tx: see CreateTable.
func New(db *sql.DB, d Dialect, opts ...Option) (*Store, error) {
	if db == nil {
		return nil, errors.New("fencesql: db is nil; pass one from sql.Open")
	}
	s := &Store{db: db, dialect: dialects[d], options: options{name: "redlock_fence", idleLimit: lockTTL, commitTimeout: 30 * time.Second}}
	if s.dialect == nil {
		return nil, fmt.Errorf("fencesql: %d is no Dialect; pass Postgres, MySQL or SQLite", d)
	}
	for _, opt := range opts {
		if opt == nil {
			return nil, errors.New("fencesql: an option is nil; leave it out")
		}
		if err := opt(&s.options); err != nil {
			return nil, err
		}
	}
	if d == SQLite && s.idleLimit > 0 {
		return nil, errors.New("fencesql: SQLite cannot end an idle transaction; leave WithIdleLimit out")
	}
	var err error
	if s.table, err = quoteTable(s.name, s.dialect); err != nil {
		return nil, err
	}
	return s, nil
}
