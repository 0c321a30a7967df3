//go:build linux

package network

import (
	"context"
	"database/sql"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/fencesql"
	"github.com/redlock/redlock/integration/docexamples"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite" // the payments' database
)

// The README's first program is meant to wait longer than the other calls.
const (
	ProgramCall    = "Do of the README's program" // its name in OutageCost.Calls
	ProgramMaxWait = 10 * time.Second
)

// callKind prepares the calls of an outage of servers.
type callKind func(*callers) call

// call makes a pool's call number n, for a new resource. It calls locked if it has got the lock.
// Its context has no deadline, which would hide a call that waits for the end of the outage.
type call func(p *redlock.Pool, n int, locked func())

// tryLockOrLock takes turns between TryLock and Lock, and unlocks at once.
func tryLockOrLock(c *callers) call {
	return func(p *redlock.Pool, n int, locked func()) {
		name, acquire, opts := "TryLock", p.TryLock, []redlock.LockOption(nil)
		if n%2 == 1 {
			name, acquire, opts = "Lock", p.Lock, append(opts, redlock.WithMaxWait(2*time.Second))
		}
		var lock *redlock.Lock
		c.measure(name, func() (err error) {
			lock, err = acquire(c.t.Context(), newResource(), opts...)
			return err
		})
		if lock != nil {
			locked()
			c.unlock(lock)
		}
	}
}

// readmeProgram makes the Do of the README's first program. Some calls are the whole program, which
// opens and closes a pool of its own.
func readmeProgram(c *callers) call {
	const wholeEvery = 25 // calls: every 5 s in the stream
	do := func(p *redlock.Pool, locked func()) {
		c.measure(ProgramCall, func() error {
			return p.Do(c.t.Context(), newResource(), func(context.Context) error {
				locked()
				return nil
			}, redlock.WithMaxWait(ProgramMaxWait))
		})
	}
	return func(p *redlock.Pool, n int, locked func()) {
		if n%wholeEvery != 0 {
			do(p, locked)
		} else if own, err := c.open(otherPools); assert.NoError(c.t, err) {
			do(own, func() {})
			c.measure("Close", own.Close)
		}
	}
}

// readmePayment calls the README's Withdraw, on SQLite.
func readmePayment(c *callers) call {
	ctx := c.t.Context()
	db, err := sql.Open("sqlite", ":memory:")
	require.NoError(c.t, err)
	c.t.Cleanup(func() { _ = db.Close() })
	db.SetMaxOpenConns(1) // each connection would have a database of its own
	store, err := fencesql.New(db, fencesql.SQLite)
	require.NoError(c.t, err)
	require.NoError(c.t, store.CreateTable(ctx))
	_, err = db.ExecContext(ctx, `CREATE TABLE entries (id TEXT PRIMARY KEY, account TEXT, cents BIGINT)`)
	require.NoError(c.t, err)

	return func(p *redlock.Pool, _ int, locked func()) {
		account := newResource()
		_, err := db.ExecContext(ctx, `INSERT INTO entries VALUES ($1, $1, 100)`, account)
		assert.NoError(c.t, err)
		c.measure("Withdraw", func() error {
			err := docexamples.Withdraw(ctx, p, store, "pay-"+account, account, 100)
			if err == nil {
				locked()
			}
			return err
		})
	}
}
