//go:build linux

package payments

import (
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock/fencesql"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

const hotKey = "lock:account:" + hotAccount

// moment is what a process is doing when a fault hits it. For a transaction it is a pattern for the last statement.
type moment string

const (
	beforeFence moment = "begin%"
	afterRead   moment = "%SELECT balance FROM accounts%"
	afterWrite  moment = "%UPDATE accounts%"
	leading     moment = "leading"
)

// fault is done to a process that is paused at a moment, and that holds these keys.
type fault struct {
	do func(r *run, p *process, keys []string)
	at moment
}

var plan = []fault{
	{(*run).pause, beforeFence}, {(*run).pause, afterRead}, {(*run).pause, afterWrite}, {(*run).pause, leading},
	{(*run).kill, afterRead}, {(*run).kill, afterWrite}, {(*run).kill, leading},
	{(*run).deleteKeys, beforeFence}, {(*run).deleteKeys, afterRead}, {(*run).deleteKeys, afterWrite},
}

// The plan is gone through twice, and more often if something that the run must show has not happened yet.
const minPasses, maxPasses = 2, 6

// run is a site under load.
type run struct {
	settings
	t      *testing.T
	site   *site
	load   *load
	tally  *tally
	random *rand.Rand
}

func startRun(t *testing.T, binary string) *run {
	r := &run{settings: readSettings(t), t: t, tally: new(tally)}
	r.random = rand.New(rand.NewPCG(r.seed, clients))
	r.site = startSite(t, binary, r.ttl)
	r.load = startLoad(t, r.site, r.tally, r.seed)
	return r
}

// faults does the faults in random order, and yields their number after each. They are spread evenly over the transfers.
func (r *run) faults() iter.Seq[int] {
	return func(yield func(int) bool) {
		done := 0
		for pass := 0; pass < minPasses || pass < maxPasses && len(r.witnessed().missing()) > 0; pass++ {
			for _, i := range r.random.Perm(len(plan)) {
				p, keys := r.catch(plan[i].at)
				plan[i].do(r, p, keys)
				done++
				r.progress(max(r.transfers*done/(minPasses*len(plan)), r.load.settled()+100))
				if !yield(done) {
					return
				}
			}
		}
	}
}

// catch pauses the owner of the hot account or the outbox again and again, until it is at that moment. It returns that process, still
// paused, and its keys.
func (r *run) catch(at moment) (p *process, keys []string) {
	const onlyTransaction = `
		SELECT FROM pg_stat_activity WHERE application_name = $1 AND state <> 'idle'
		HAVING count(*) = 1 AND bool_and(query ILIKE $2)`
	wanted := hotKey
	if at == leading {
		wanted = "lock:outbox"
	}
	await(r.t, r.ttl, "a process at "+string(at), func() bool {
		if p = r.site.ownerOf(wanted); p == nil {
			return false
		}
		p.pause()
		if at == leading || r.site.exists(onlyTransaction, p.name, string(at)) {
			if keys = r.site.locksOf(p); slices.Contains(keys, wanted) {
				return true
			}
		}
		p.resume()
		return false
	})
	return p, keys
}

// pause keeps the process paused until all its locks have expired, and another process has the hot account.
func (r *run) pause(p *process, _ []string) {
	defer p.resume()
	time.Sleep(r.ttl)
	await(r.t, r.ttl, "the keys to expire", func() bool { return len(r.site.locksOf(p)) == 0 })
	r.awaitNextOwner(p)
	r.tally.add(ownerPaused)
}

func (r *run) kill(p *process, _ []string) {
	p.kill()
	r.tally.add(ownerKilled)
	p.start()
	p.awaitListening()
}

// deleteKeys makes two owners. It also deletes the keys' queues, in which the paused process would delay the others beyond its deadline.
func (r *run) deleteKeys(p *process, keys []string) {
	defer p.resume()
	for _, key := range keys { // the range does not see what is appended
		keys = append(keys, protocol.Keyspace("lock:").Queue(strings.TrimPrefix(key, "lock:")))
	}
	if r.delete(keys...) {
		r.awaitNextOwner(p)
		r.tally.add(pausedOwnerLostKeys)
	}
}

// awaitNextOwner returns once another process has booked on the hot account, or waits in the database for the paused one.
func (r *run) awaitNextOwner(paused *process) {
	const next = `
		SELECT FROM entries WHERE seq > $1 AND account = $2
		UNION ALL
		SELECT FROM pg_stat_activity AS waiter, pg_stat_activity AS holder
		WHERE waiter.wait_event_type = 'Lock' AND holder.application_name = $3 AND holder.pid = ANY(pg_blocking_pids(waiter.pid))`
	var last int64
	require.NoError(r.t, r.site.db.QueryRow(`SELECT coalesce(max(seq), 0) FROM entries`).Scan(&last))
	await(r.t, r.ttl, "the next owner", func() bool { return r.site.exists(next, last, hotAccount, paused.name) })
}

// progress waits until that many transfers have an outcome. After each hundred it deletes the hot account's key, while its owner runs.
func (r *run) progress(goal int) {
	for r.load.settled() < goal {
		next := min(goal, r.load.settled()+100)
		await(r.t, r.ttl, "more transfers", func() bool { return r.load.settled() >= next })
		if r.delete(hotKey) {
			r.tally.add(keyDeleted)
		}
	}
}

// delete deletes keys on all servers, and returns whether a majority had one.
func (r *run) delete(keys ...string) bool {
	had := 0
	for _, c := range r.site.redis.Clients() {
		n, err := c.Del(r.t.Context(), keys...).Result()
		require.NoError(r.t, err)
		had += int(min(n, 1))
	}
	return had > r.site.redis.Len()/2
}

// witnessed returns the tally, with what the processes have logged.
func (r *run) witnessed() *tally {
	r.tally[fenceRefused].Store(int64(r.site.logged(fencesql.ErrStale.Error())))
	r.tally[lockLost].Store(int64(r.site.logged("level=ERROR")))
	r.tally[leaderChanged].Store(int64(max(0, r.site.logged("elected to send the outbox")-1)))
	return r.tally
}
