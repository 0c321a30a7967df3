package movetest

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/examples/move"
	"github.com/redlock/redlock/fencesql"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/testkit/minitest"
	"github.com/stretchr/testify/require"
)

func TestAPayoutRunsUnderItsLock(t *testing.T) {
	mr := minitest.Run(t)
	client := redis.NewClient(&redis.Options{Addr: mr.Addr()})
	defer client.Close()

	err := newLocks(t, client).Do(t.Context(), "payout:42", func(ctx context.Context) error {
		return client.SetNX(ctx, "paid:42", "yes", 0).Err()
	})
	require.NoError(t, err)
	mr.CheckGet(t, "paid:42", "yes")
}

func TestStep1NeedsNoSetUpForAClusterClientOnMiniredis(t *testing.T) {
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{minitest.Run(t).Addr()}})
	defer client.Close()
	requireExclusion(t, move.BothLocks{Outer: newLocks(t, client), Inner: move.NewOldLocks(client)}, newLocks(t, client))
}

func TestStep1ExcludesRedsyncAndNeverWaitsForTheServer(t *testing.T) {
	t.Parallel()
	server := startShared(t)
	require.Contains(t, typeCommands(t, "--best-effort", server.Addr()), `key prefix ""`)
	locks := newLocks(t, server.Client())
	requireExclusion(t, locks, move.NewOldLocks(server.Client()))
	server.Kill()
	server.Restart()
	requireExclusion(t, locks, move.NewOldLocks(server.Client()))
}

// A service on go-redis v8 or redigo has no client to give.
func TestStep1ExcludesRedsyncByAURLWithTheGuidesACLRule(t *testing.T) {
	t.Parallel()
	server := startShared(t)
	require.NoError(t, server.Client().Do(t.Context(), "acl", "setuser", "app", "on", ">secret", "+@all", "~payout:*", "~redlock:*").Err())
	// Redis 6.0 has no channel permissions.
	_ = server.Client().Do(t.Context(), "acl", "setuser", "app", "resetchannels", "&redlock:turn:*")
	client := redis.NewClient(&redis.Options{Addr: server.Addr(), Username: "app", Password: "secret", DB: 3})
	defer client.Close()
	pool, err := redlock.Open([]string{"redis://app:secret@" + server.Addr() + "/3"}, redlock.WithBestEffort(), redlock.WithKeyPrefix(""))
	require.NoError(t, err)
	defer pool.Close()
	requireExclusion(t, &move.Locks{Pool: pool}, move.NewOldLocks(client))
	refused, err := server.Client().Do(t.Context(), "acl", "log").Slice()
	require.NoError(t, err)
	require.Empty(t, refused)
}

func TestStep1KeepsExclusionOnARingInTwoDeploys(t *testing.T) {
	t.Parallel()
	shards := servers.Start(t, 2, servers.WithProvider(servers.Processes))
	ring := redis.NewRing(&redis.RingOptions{Addrs: map[string]string{"a": shards.Server(0).Addr(), "b": shards.Server(1).Addr()}})
	defer ring.Close()
	_, err := move.NewPool(ring, nil)
	require.ErrorContains(t, err, "deploy twice")

	old := move.NewOldLocks(ring)
	// With each shard in turn, the Ring has the name once on the pool's server, and once on the
	// other.
	for _, url := range shards.URLs() {
		deploy := func() *move.Locks {
			l, err := move.NewLocksBesideRing(url)
			require.NoError(t, err)
			t.Cleanup(func() { _ = l.Pool.Close() })
			return l
		}
		requireOnlyNeighboursExclude(t, oneName{old}, oneName{move.BothLocks{Outer: deploy(), Inner: old}}, oneName{deploy()})
	}
}

// oneName locks the same name, whichever it is asked for.
type oneName struct{ move.Locker }

func (l oneName) Do(ctx context.Context, _ string, work func(context.Context) error) error {
	return l.Locker.Do(ctx, "payout:42", work)
}

func TestStep2RefusesTheEarlierOfTwoOwners(t *testing.T) {
	t.Parallel()
	client, b := startShared(t).Client(), newBooks(t)
	err := newLocks(t, client).Do(t.Context(), "account:1", func(ctx context.Context) error {
		// A token leads the server's clock by the delay of the pool's last reading. Within that
		// time, a flush lets tokens fall.
		time.Sleep(time.Until(time.UnixMicro(int64(redlock.FromContext(ctx).Fence()))))
		require.NoError(t, client.FlushAll(ctx).Err())
		require.NoError(t, b.pay(newLocks(t, client), "account:1"))
		return b.store.Tx(ctx, addPayment)
	})
	require.ErrorIs(t, err, fencesql.ErrStale)
	b.requirePayments(1)
}

func TestStep2FencesTheJobOfTheAdapter(t *testing.T) {
	t.Parallel()
	locks, b := move.JobLocks{Pool: newLocks(t, startShared(t).Client()).Pool}, newBooks(t)
	h, err := locks.Acquire(within(t, time.Minute), "account:1")
	require.NoError(t, err)
	require.NoError(t, b.store.Tx(h.Ctx, addPayment))
	require.NoError(t, h.Release(t.Context()))
	require.Error(t, b.store.Tx(h.Ctx, addPayment))
	b.requirePayments(1)
}

func TestStep2ReportsACommitAlsoIfTheLockIsLost(t *testing.T) {
	t.Parallel()
	client, b := startShared(t).Client(), newBooks(t)
	require.NoError(t, move.Transact(t.Context(), newLocks(t, client), b.store, "account:1", func(ctx context.Context, tx *sql.Tx) error {
		require.NoError(t, client.FlushAll(ctx).Err())
		return addPayment(ctx, tx)
	}), "the caller would pay again")
	b.requirePayments(1)
}

func TestStep3ReportsAnInnerLockThatIsHeld(t *testing.T) {
	if testing.Short() {
		t.Skip("it sits out the guide's WithMaxWait")
	}
	t.Parallel()
	client := startShared(t).Client()
	both := move.BothLocks{Outer: newLocks(t, startShared(t).Client()), Inner: newLocks(t, client)}
	require.NoError(t, client.Set(t.Context(), "account:1", "another owner", time.Hour).Err())
	require.ErrorIs(t, both.Do(t.Context(), "account:1", func(context.Context) error { return nil }), redlock.ErrHeld)
}

func TestStep3GoesOnBesideATokenThatIsFarAhead(t *testing.T) {
	t.Parallel()
	set, b := servers.Start(t, 1, servers.WithProvider(servers.Processes)), newBooks(t)
	shell(t, "redlock init --prefix quorum: --yes --nodes "+set.URLs()[0])
	both := move.BothLocks{Outer: newLocks(t, startShared(t).Client()), Inner: newQuorumLocks(t, set.URLs())}
	require.NoError(t, b.pay(both, "ahead"))
	_, err := b.db.Exec("UPDATE redlock_fence SET fence = fence + ?", time.Hour.Microseconds())
	require.NoError(t, err)
	for range 2 {
		require.Error(t, b.pay(both, "ahead"))
	}
	require.NoError(t, b.pay(both, "account:1"), "one row has stopped all resources")
}

func TestStep3MovesToServersWhoseClocksAreBehind(t *testing.T) {
	t.Parallel()
	old, b := newLocks(t, startShared(t).Client()), newBooks(t)
	set := servers.Start(t, 3, servers.WithProvider(servers.Processes), servers.WithClock())
	var addrs []string
	for _, s := range set.All() {
		s.StepClock(-14 * time.Second) // within half a guard
		addrs = append(addrs, s.Addr())
	}
	typeCommands(t, "redlock init", addrs...)

	// A resource that nobody locks during the move costs one refusal.
	require.NoError(t, b.pay(old, "dormant"))
	require.ErrorIs(t, b.pay(newQuorumLocks(t, set.URLs()), "dormant"), fencesql.ErrStale)
	require.NoError(t, b.pay(newQuorumLocks(t, set.URLs()), "dormant"))

	both, final := move.BothLocks{Outer: old, Inner: newQuorumLocks(t, set.URLs())}, newQuorumLocks(t, set.URLs())
	requireOnlyNeighboursExclude(t, old, both, final)
	for _, locks := range []move.Locker{old, both, old, both, final, both} {
		require.NoError(t, b.pay(locks, "account:1"))
	}
	set.Server(0).Kill()
	require.NoError(t, b.pay(final, "account:1"))
	b.requirePayments(9)
}

func TestStep3TurnsTheGuardOnWithOneWait(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes 45 s")
	}
	t.Parallel()
	server, b := startShared(t), newBooks(t)
	client := server.Client()
	old := newLocks(t, client)
	require.NoError(t, b.pay(old, "account:1"))
	require.NoError(t, old.Pool.Shutdown(t.Context()))
	require.NoError(t, client.ConfigSet(t.Context(), "maxmemory-policy", "noeviction").Err())
	typeCommands(t, "--guard", server.Addr())

	pool, err := redlock.New([]*redis.Client{client}, redlock.WithKeyPrefix(""), redlock.WithRestartGuard(30*time.Second))
	require.NoError(t, err)
	defer pool.Close()
	require.NoError(t, b.pay(&move.Locks{Pool: pool}, "account:1"))
	require.ErrorIs(t, b.pay(newLocks(t, client), "account:1"), redlock.ErrSettings)
	b.requirePayments(2)
}

func TestAllStepsOnACluster(t *testing.T) {
	if testing.Short() {
		t.Skip("the cluster's election needs a quiet machine")
	}
	t.Parallel()
	cluster, b := servers.StartCluster(t, servers.ClusterSpec{Shards: 3, Replicas: 1, NodeTimeout: 2 * time.Second}), newBooks(t)
	client, urls := cluster.NewClient(), []string{cluster.URL(3)}
	old, first := move.NewOldLocks(client), newLocks(t, client)
	shell(t, "redlock doctor --best-effort --nodes '"+cluster.URL(1)+"'")
	requireOnlyNeighboursExclude(t, old, move.BothLocks{Outer: newLocks(t, client), Inner: old}, first)

	shell(t, regexp.MustCompile(`=.*`).ReplaceAllLiteralString(commands(t, "redlock init"), "='"+urls[0]+"'"))
	both, final := move.BothLocks{Outer: first, Inner: newQuorumLocks(t, urls)}, newQuorumLocks(t, urls)
	requireOnlyNeighboursExclude(t, first, both, final)
	for _, locks := range []move.Locker{first, both, final} {
		require.NoError(t, b.pay(locks, "account:1"))
	}

	// The lease outlasts a master.
	rival := newQuorumLocks(t, urls)
	require.NoError(t, final.Do(t.Context(), "payout:42", func(ctx context.Context) error {
		lock, slot := redlock.FromContext(ctx), protocol.SlotOf("quorum:", 0, 3).Number
		master := cluster.Master(slot)
		master.Kill()
		cluster.AwaitMaster(slot, master)
		_, err := rival.Pool.TryLock(t.Context(), "payout:42")
		require.Error(t, err, "two owners")
		require.Eventually(t, func() bool { return lock.Extend(ctx) == nil }, 20*time.Second, 100*time.Millisecond)
		return ctx.Err()
	}))
}

// startShared starts a server that is also a cache.
func startShared(t *testing.T) *servers.Server {
	s := servers.Start(t, 1, servers.WithProvider(servers.Processes), servers.WithArgs("--maxmemory", "64mb", "--maxmemory-policy", "volatile-lru")).Server(0)
	require.NoError(t, s.Client().Set(t.Context(), "session:1", "data", time.Hour).Err())
	return s
}

// commands returns the first shell block that contains a text, in the migration guide or else in the
// operators' page.
func commands(t *testing.T, containing string) string {
	guide, err := os.ReadFile("../../docs/migration.md")
	require.NoError(t, err)
	operations, err := os.ReadFile("../../docs/operations.md")
	require.NoError(t, err)
	block := regexp.MustCompile("```sh\n([^`]*" + containing + "[^`]*)```").FindSubmatch(append(guide, operations...))
	require.NotNil(t, block, containing)
	return string(block[1])
}

// typeCommands runs such a block, with addrs in place of its addresses.
func typeCommands(t *testing.T, containing string, addrs ...string) string {
	return shell(t, regexp.MustCompile(`[\w.-]+:6379`).ReplaceAllStringFunc(commands(t, containing), func(string) (addr string) {
		addr, addrs = addrs[0], addrs[1:]
		return addr
	}))
}

func shell(t *testing.T, script string) string {
	out, err := build()
	require.NoError(t, err, "%s", out)
	out, err = exec.CommandContext(within(t, 3*time.Minute), "sh", "-ec", script).CombinedOutput()
	require.NoError(t, err, "%s\n%s", script, out)
	return string(out)
}

func newLocks(t *testing.T, client redis.UniversalClient) *move.Locks {
	pool, err := move.NewPool(client, slog.Default())
	require.NoError(t, err)
	t.Cleanup(func() { _ = pool.Close() })
	return &move.Locks{Pool: pool}
}

func newQuorumLocks(t *testing.T, urls []string) *move.Locks {
	l, err := move.NewQuorumLocks(urls, slog.Default())
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Pool.Close() })
	return l
}

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// overlap returns whether second gets a name that first holds. Afterwards second must get it.
func overlap(t *testing.T, first, second move.Locker, patience time.Duration) (both bool) {
	t.Helper()
	name := "payout:" + rand.Text()
	var refusalTook time.Duration
	require.NoError(t, first.Do(within(t, time.Minute), name, func(context.Context) error {
		began := time.Now()
		_ = second.Do(within(t, patience), name, func(context.Context) error { both = true; return nil })
		refusalTook = time.Since(began)
		return nil
	}))
	take := func() error {
		return second.Do(within(t, 20*time.Second), name, func(context.Context) error { return nil })
	}
	err := take()
	const grace = 5 * time.Second
	// redsync's random tries can outlast the grace. That is interrupted work for an outer lock,
	// which then stays for a second grace: just as long as Locks waits.
	if refusalTook >= grace && errors.Is(err, redlock.ErrHeld) {
		err = take()
	}
	require.NoError(t, err)
	return both
}

func requireExclusion(t *testing.T, a, b move.Locker) {
	t.Helper()
	require.False(t, overlap(t, a, b, 200*time.Millisecond), "%T beside %T", b, a)
	require.False(t, overlap(t, b, a, 200*time.Millisecond), "%T beside %T", a, b)
}

func requireOnlyNeighboursExclude(t *testing.T, before, middle, after move.Locker) {
	t.Helper()
	requireExclusion(t, middle, before)
	requireExclusion(t, middle, after)
	require.True(t, overlap(t, before, after, 20*time.Second), "one deploy would do")
}

// books is the service's database.
type books struct {
	t     *testing.T
	db    *sql.DB
	store *fencesql.Store
}

func newBooks(t *testing.T) books {
	db, err := sql.Open("sqlite", "file:"+filepath.Join(t.TempDir(), "books.db")+"?_pragma=busy_timeout(20000)&_pragma=synchronous(off)")
	require.NoError(t, err)
	t.Cleanup(func() { _ = db.Close() })
	store, err := fencesql.New(db, fencesql.SQLite)
	require.NoError(t, err)
	require.NoError(t, store.CreateTable(t.Context()))
	_, err = db.Exec("CREATE TABLE payment (cents INTEGER)")
	require.NoError(t, err)
	return books{t, db, store}
}

func addPayment(ctx context.Context, tx *sql.Tx) error {
	_, err := tx.ExecContext(ctx, "INSERT INTO payment VALUES (1)")
	return err
}

func (b books) pay(locks move.Locker, name string) error {
	return move.Transact(b.t.Context(), locks, b.store, name, addPayment)
}

func (b books) requirePayments(want int) {
	var got int
	require.NoError(b.t, b.db.QueryRow("SELECT count(*) FROM payment").Scan(&got))
	require.Equal(b.t, want, got)
}
