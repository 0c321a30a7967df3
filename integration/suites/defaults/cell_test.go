package defaults

import (
	"context"
	"flag"
	"log"
	"log/slog"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/manage"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	// slack is for a busy machine. It is less than a grace, or one too many would pass.
	slack = grace - 2*late
	// patience only ends a hang.
	patience = 3 * ttl
)

func TestMain(m *testing.M) {
	slog.SetDefault(slog.New(slog.DiscardHandler))
	log.SetOutput(os.Stderr)
	if script := os.Getenv(scriptEnv); script != "" {
		if err := runProcess(script); err != nil {
			log.Fatal(err)
		}
		return
	}
	_ = flag.Set("test.parallel", "1000") // cells mostly wait
	m.Run()
	if err := sqlServers.Close(); err != nil {
		log.Fatal(err)
	}
}

func TestAnOrdinaryEventKeepsTheBooksRight(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t)
	for _, d := range allDatabases {
		t.Run(d.name, func(t *testing.T) {
			t.Parallel()
			db := d.start(t)
			for i, r := range table {
				for j, c := range calls {
					_, inRow := r.wants[c.kind]
					if inRow && (c.only == "" || c.only == d.name) && (d.networked || r.work.lands != never) {
						t.Run(r.work.name+"/"+r.event.name+"/"+c.name, func(t *testing.T) {
							t.Parallel()
							newCell(t, db, script{Row: i, Call: j, Nodes: nodes}).play()
						})
					}
				}
			}
		})
	}
}

// startNodes returns the URLs of three servers, as `redlock init` leaves them.
func startNodes(t *testing.T) []string {
	set := servers.Start(t, 3, servers.WithAOF())
	require.NoError(t, manage.Init(t.Context(), set.Clients(), "lock:"))
	return set.URLs()
}

// openPool stands for another host. Unlike the pools of a rig, its pool has the default settings.
func openPool(t *testing.T, nodes []string) *redlock.Pool {
	pool, err := redlock.Open(nodes)
	require.NoError(t, err)
	t.Cleanup(func() { _ = pool.Close() })
	return pool
}

// cell is a first owner in the middle of its work, and a second one that waits.
type cell struct {
	t *testing.T
	row
	call     call
	want     want
	accounts accounts
	bank     *bank // of the second owner and of the audit
	obstacle obstacle
	first    *running
	second   chan turn
}

// turn is what the second owner has seen.
type turn struct {
	began time.Time
	err   error
}

// settingUp lets a few cells at a time get into place, which is what takes the processors.
var settingUp = make(chan struct{}, 4)

func newCell(t *testing.T, db database, s script) *cell {
	c := &cell{t: t, row: table[s.Row], call: calls[s.Call]}
	c.want = c.wants[c.call.kind]
	if c.want.free < ttl { // the few longest cells begin at once
		settingUp <- struct{}{}
		defer func() { <-settingUp }()
	}
	s.Database = db.direct(t)
	c.bank = s.Database.mustOpen(t)
	c.accounts = c.bank.newAccounts(t)
	s.accounts = c.accounts

	c.obstacle = obstacle{reached: func() bool { return true }, remove: func() {}}
	if c.work.holdUp != "" {
		s.Database, c.obstacle = db.holdUp(t, s.Database, c.row)
	}
	if c.event.needsProcess() {
		c.first = startProcess(t, s)
	} else {
		c.first = startOwner(t, s)
	}
	t.Cleanup(c.obstacle.remove)
	rig.Until(t, "the first owner is in place", func() bool { return len(c.first.outcome) > 0 || c.first.inPlace.Load() && c.obstacle.reached() })
	if len(c.first.outcome) > 0 {
		out := <-c.first.outcome
		if out.Result == timedOut || out.Result == lost {
			timing.Sensitive(t).Fatal("the first owner has run out of time:", out.Error)
		}
		t.Fatal("the first owner has returned before the event:", out.Error)
	}

	c.startSecond(openPool(t, s.Nodes))
	if c.first.early() {
		timing.Sensitive(t).Fatal("the event has come before the owners were in place")
	}
	return c
}

// startSecond returns once the second owner waits.
func (c *cell) startSecond(pool *redlock.Pool) {
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	var running sync.WaitGroup
	c.t.Cleanup(running.Wait)
	c.second = make(chan turn, 1)
	running.Go(func() {
		defer cancel()
		var began time.Time
		err := pool.Do(ctx, c.accounts.Payee, func(ctx context.Context) error {
			began = time.Now()
			return c.call.transact(ctx, c.bank, func(ctx context.Context, tx session) error { return tx.transfer(ctx, c.accounts, secondAmount) })
		})
		c.second <- turn{began, err}
	})
	rig.Until(c.t, "the second owner waits", func() bool { return len(c.second) > 0 || pool.Stats().Denied > 0 })
}

func (c *cell) play() {
	t, want := c.t, c.want

	// 1. The event, and what follows from it.
	c.first.cause()
	event := time.Now()
	if c.work.lands != never {
		defer time.AfterFunc(c.work.lands, c.obstacle.remove).Stop()
	}
	var first outcome
	select {
	case first = <-c.first.outcome:
	case <-time.After(patience):
		t.Fatal("the first owner's call does not return")
	}
	if c.work.lands == never {
		c.obstacle.remove() // the database learns that the client has hung up
	}
	second := <-c.second
	t.Logf("the first owner has returned after %v, and the second has begun after %v: %s",
		first.Returned.Sub(event).Round(time.Millisecond), second.began.Sub(event).Round(time.Millisecond), first.Error)
	rig.Succeeds(t, second.err)

	// 2. Safety. Only fencing protects work that goes on after its lock is lost.
	if c.call.kind != fenced || want.result != lost {
		assert.True(t, second.began.After(first.WorkEnded), "the owners overlap")
	}
	paid := c.bank.audit(t, c.accounts) - secondAmount
	assert.Contains(t, []int64{0, firstAmount}, paid, "what the first owner has paid")
	if first.Result == ok || first.Committed {
		assert.EqualValues(t, firstAmount, paid, "the result is nil, but the transfer is not booked")
	}
	if first.RolledBack {
		assert.Zero(t, paid, "fencesql says that it has not committed")
	}

	// 3. The row. On a busy machine, the commit and the interruption can change places.
	var ifRaced testing.TB = t
	if c.work.lands > 0 && (first.Result == ok || want.result == ok) {
		ifRaced = timing.Sensitive(t)
	}
	assert.Equal(ifRaced, want.result, first.Result, "what the error matches")
	assert.Less(timing.Sensitive(t), first.Returned.Sub(first.WorkEnded), slack, "the call returns long after its work")
	assert.Less(timing.Sensitive(t), second.began.Sub(event), want.free+slack, "the resource is blocked for too long")
}
