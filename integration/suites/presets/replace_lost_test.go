//go:build linux

package presets

import (
	"context"
	"database/sql"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/fencesql"
	"github.com/redlock/redlock/integration/harness"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// These tests play "Losing a majority or a site" of docs/operations.md.

func TestLostServersAreReplacedTogetherBesideAClientWithTheOldList(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ nodes, lost int }{
		"two of three":  {nodes: 3, lost: 2},
		"three of five": {nodes: 5, lost: 3},
		"the site":      {nodes: 3, lost: 3},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newDisaster(t, c.nodes, deployed(t, brief, c.lost))
			before := d.lock(d.oldPool)
			require.NoError(t, d.pay(before))

			d.strike()
			after := d.lock(d.open(d.newList))
			require.False(t, before.Valid(), "two owners")
			assert.Greater(t, after.Fence(), before.Fence())
			require.NoError(t, d.pay(after))
			d.awaitReady()

			_, err := d.oldPool.TryLock(t.Context(), "free")
			assert.ErrorIs(t, err, redlock.ErrNoQuorum, "the old list")
			assert.ErrorIs(t, d.pay(before), redlock.ErrLost)
			assert.Equal(t, 2, d.payments())
		})
	}
}

// This is why the lost servers must not come back: the table orders the two owners, but takes the
// forgotten one for the successor.
func TestASiteThatReturnsGivesASecondOwnerWhomTheTableAccepts(t *testing.T) {
	t.Parallel()
	d := newDisaster(t, 3, deployed(t, brief, 3))
	d.strike()
	regular := d.lock(d.open(d.newList))
	require.NoError(t, d.pay(regular))

	for node := range d.Nodes {
		d.server(node).Restart()
	}
	forgotten := d.lock(d.oldPool)
	require.True(t, regular.Valid())
	require.NoError(t, d.pay(forgotten))
	assert.ErrorIs(t, d.pay(regular), fencesql.ErrStale)
	assert.Equal(t, 2, d.payments())
}

func TestTheKeptTableRefusesANewSiteUntilItsClocksAreCorrected(t *testing.T) {
	t.Parallel()
	const behind = 10 * time.Minute
	spare := newDeployment(t, harness.Standalone{Timing: brief.OrDefaults(), Nodes: 3, Clocks: true})
	step := func(by time.Duration) {
		for node := range spare.Nodes {
			spare.server(node).StepClock(by)
		}
	}
	step(-behind)
	d := newDisaster(t, 3, spare)
	require.NoError(t, d.pay(d.lock(d.oldPool)))

	d.strike()
	_ = awaitOutput(t, `clock -(9m59|10m0)`, func() (string, error) {
		return run(time.Minute, nodesEnv(d.newList), command(t), "doctor")
	})
	pool := d.open(d.newList)
	payOnce := func() error {
		l := d.lock(pool)
		defer l.Unlock(t.Context())
		return d.pay(l)
	}
	require.ErrorIs(t, payOnce(), fencesql.ErrStale)
	require.ErrorIs(t, payOnce(), fencesql.ErrStale, "the refusal has not raised the tokens")

	step(behind)
	require.NoError(t, harness.Poll(time.Minute, payOnce))
	assert.Equal(t, 2, d.payments())
}

// disaster is a deployment whose last servers are to be lost, and a database that outlives them.
type disaster struct {
	*deployment
	survivors int
	oldPool   *redlock.Pool // keeps the old list throughout
	newList   []string      // the survivors, and the spare servers

	db    *sql.DB
	store *fencesql.Store
}

// newDisaster returns a deployment that is to lose as many servers as spare has.
func newDisaster(t *testing.T, nodes int, spare *deployment) *disaster {
	d := &disaster{deployment: deployed(t, brief, nodes), survivors: nodes - len(spare.Nodes), db: postgres.Postgres(t).Open(t)}
	d.found()
	d.oldPool, d.newList = d.open(d.URLs), slices.Concat(d.URLs[:d.survivors], spare.URLs)

	var err error
	d.store, err = fencesql.New(d.db, fencesql.Postgres)
	require.NoError(t, err)
	require.NoError(t, d.store.CreateTable(t.Context()))
	_, err = d.db.Exec("CREATE TABLE payment (fence BIGINT NOT NULL)")
	require.NoError(t, err)
	return d
}

// strike kills all servers but the survivors.
func (d *disaster) strike() {
	for node := d.survivors; node < len(d.Nodes); node++ {
		d.server(node).Kill()
	}
}

// lock waits for the resource that all owners want.
func (d *disaster) lock(pool *redlock.Pool) *redlock.Lock {
	d.t.Helper()
	l, err := pool.Lock(d.t.Context(), contended, redlock.WithMaxWait(2*time.Minute))
	require.NoError(d.t, err)
	return l
}

// pay books a payment, as an owner does that ignores the end of its lock.
func (d *disaster) pay(l *redlock.Lock) error {
	return d.store.Tx(context.WithoutCancel(l.Context()), func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO payment VALUES ($1)", l.Fence())
		return err
	})
}

func (d *disaster) payments() (n int) {
	require.NoError(d.t, d.db.QueryRow("SELECT count(*) FROM payment").Scan(&n))
	return n
}

// awaitReady returns once all nodes of the new list vote.
func (d *disaster) awaitReady() {
	mustRun(d.t, nodesEnv(d.newList), append([]string{command(d.t), "ready", "--wait=2m"}, strings.Fields(d.keyspaceFlags())...)...)
}
