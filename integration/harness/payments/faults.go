package payments

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock/fencesql"
	"github.com/redlock/redlock/integration/harness"
	"github.com/redlock/redlock/integration/harness/judge"
	"github.com/stretchr/testify/require"
)

const hotLock = "account:" + hotAccount

// moment is what a process is doing when a fault hits it. For a transaction it is a pattern for the
// last statement.
type moment string

const (
	beforeFence moment = "begin%"
	afterRead   moment = "%SELECT balance FROM accounts%"
	afterWrite  moment = "%UPDATE accounts%"
	leading     moment = "leading"
)

// fault is done to a process that is frozen at a moment, and that holds these locks.
type fault struct {
	name   string
	effect judge.Effect
	do     func(s *Service, in *instance, locks []string)
	at     moment
}

var (
	deletions = faultsAt(fault{name: "delete-keys", effect: judge.DeletesKeys, do: (*Service).deleteKeys}, beforeFence, afterRead, afterWrite)
	allFaults = slices.Concat(deletions,
		faultsAt(fault{name: "pause-owner", effect: judge.Pauses, do: (*Service).pause}, beforeFence, afterRead, afterWrite, leading),
		faultsAt(fault{name: "kill-owner", do: (*Service).kill}, afterRead, afterWrite, leading))
)

func faultsAt(f fault, moments ...moment) (faults []fault) {
	for _, f.at = range moments {
		faults = append(faults, f)
	}
	return faults
}

// maxPasses is how often a schedule goes through its faults if what it must show does not happen.
const maxPasses = 10

// Faults returns a schedule that goes through all faults in random order, so many times, spread
// evenly over so many transfers. It audits the money after each. It goes on while an event is
// missing that a run must show.
func (s *Service) Faults(passes, transfers int) harness.Script {
	return func(_ context.Context, w *harness.World) {
		done := 0
		for pass := 0; pass < passes || pass < maxPasses && s.witnessed().missing() != nil; pass++ {
			for _, i := range w.Rand.Perm(len(allFaults)) {
				s.inject(allFaults[i])
				done++
				s.progress(min(transfers, transfers*done/(passes*len(allFaults))))
				require.NoError(w.T, s.AuditMoney())
			}
		}
		require.NoError(w.T, s.witnessed().missing())
	}
}

// UntilDamaged returns a schedule of those Faults that make two owners. It ends as soon as the
// books are wrong.
func (s *Service) UntilDamaged() harness.Script {
	return func(context.Context, *harness.World) {
		for i := 0; i < maxPasses*len(deletions) && s.AuditMoney() == nil; i++ {
			s.inject(deletions[i%len(deletions)])
			s.progress(0)
		}
	}
}

// UnderOwners returns a schedule in which each fault hits all nodes, while an owner is frozen at
// each moment of its transaction. Without a restart guard that makes two owners. It goes on until
// the fence has refused one.
func (s *Service) UnderOwners(faults ...*harness.Fault) harness.Script {
	return func(_ context.Context, w *harness.World) {
		refused := func() bool { return s.witnessed()[fenceRefused].Load() > 0 }
		for pass := 0; pass == 0 || pass < maxPasses && !refused(); pass++ {
			for _, f := range faults {
				for _, at := range []moment{beforeFence, afterRead, afterWrite} {
					s.underOwner(f, at)
					w.AwaitCalm()
					s.progress(0)
					require.NoError(w.T, s.AuditMoney())
				}
			}
		}
		require.True(w.T, refused(), "no fault has made two owners")
	}
}

func (s *Service) underOwner(f *harness.Fault, at moment) {
	in, _ := s.catch(at)
	heal, err := s.w.Begin(harness.Step{Fault: f})
	require.NoError(s.w.T, err)
	s.awaitNextOwner(in)
	s.thaw(in)
	require.NoError(s.w.T, heal())
}

func (s *Service) inject(f fault) {
	in, locks := s.catch(f.at)
	inject := func(*harness.World, harness.Step) (func() error, error) {
		f.do(s, in, locks)
		return nil, nil
	}
	step := harness.Step{Fault: &harness.Fault{Name: f.name, Effect: f.effect, Inject: inject}, Processes: []int{in.index}}
	require.NoError(s.w.T, s.w.Inject(step))
}

// catch freezes the owner of the hot account or the outbox again and again, until it is at that
// moment. It returns that process, still frozen, and its locks.
func (s *Service) catch(at moment) (in *instance, locks []string) {
	const onlyTransaction = `
		SELECT FROM pg_stat_activity WHERE application_name = $1 AND state <> 'idle'
		HAVING count(*) = 1 AND bool_and(query ILIKE $2)`
	wanted := hotLock
	if at == leading {
		wanted = "outbox"
	}
	s.await("a process is at "+string(at), func() bool {
		if in = s.ownerOf(wanted); in == nil {
			return false
		}
		require.NoError(s.w.T, in.Freeze())
		if at == leading || s.exists(onlyTransaction, in.Name, string(at)) {
			if locks = s.locksOf(in); slices.Contains(locks, wanted) {
				return true
			}
		}
		s.thaw(in)
		return false
	})
	return in, locks
}

func (s *Service) thaw(in *instance) { require.NoError(s.w.T, in.Thaw()) }

// pause keeps the process frozen until all its locks have expired, and another process has the hot
// account.
func (s *Service) pause(in *instance, _ []string) {
	defer s.thaw(in)
	time.Sleep(s.w.TTL)
	s.await("the keys expire", func() bool { return len(s.locksOf(in)) == 0 })
	s.awaitNextOwner(in)
	s.tally.add(ownerPaused)
}

func (s *Service) kill(in *instance, _ []string) {
	require.NoError(s.w.T, in.Kill())
	s.tally.add(ownerKilled)
	require.NoError(s.w.T, in.Start())
	s.awaitListening(in)
}

// deleteKeys makes two owners. It also deletes the locks' queues, in which the frozen process would
// delay the others beyond its deadline.
func (s *Service) deleteKeys(in *instance, locks []string) {
	defer s.thaw(in)
	if s.delete(locks, locks) {
		s.awaitNextOwner(in)
		s.tally.add(pausedOwnerLostKeys)
	}
}

// awaitNextOwner returns once another process has booked on the hot account, or waits in the
// database for the paused one.
func (s *Service) awaitNextOwner(paused *instance) {
	const next = `
		SELECT FROM entries WHERE seq > $1 AND account = $2
		UNION ALL
		SELECT FROM pg_stat_activity AS waiter, pg_stat_activity AS holder
		WHERE waiter.wait_event_type = 'Lock' AND holder.application_name = $3 AND holder.pid = ANY(pg_blocking_pids(waiter.pid))`
	var last int64
	require.NoError(s.w.T, s.db.QueryRow(`SELECT coalesce(max(seq), 0) FROM entries`).Scan(&last))
	s.await("the next owner is at work", func() bool { return s.exists(next, last, hotAccount, paused.Name) })
}

// progress waits until that many transfers have an outcome, and at least a hundred more than now.
// After each hundred it deletes the hot account's key, while its owner runs.
func (s *Service) progress(goal int) {
	for goal = max(goal, s.Transfers()+100); s.Transfers() < goal; {
		next := min(goal, s.Transfers()+100)
		s.await("more transfers are settled", func() bool { return s.Transfers() >= next })
		if s.delete([]string{hotLock}, nil) {
			s.tally.add(keyDeleted)
		}
	}
}

// delete deletes the keys and the queues of locks on all nodes, and returns whether a majority had
// one.
func (s *Service) delete(locks, queues []string) bool {
	had := 0
	for i, node := range s.w.Nodes {
		var keys []string
		space := s.w.Keyspace(i)
		for _, l := range locks {
			keys = append(keys, space.Lock(l))
		}
		for _, q := range queues {
			keys = append(keys, space.Queue(q))
		}
		n, err := node.Server().Client().Del(s.w.T.Context(), keys...).Result()
		require.NoError(s.w.T, err)
		had += int(min(n, 1))
	}
	return had > len(s.w.Nodes)/2
}

// ownerOf returns the process that has a lock on the first node, or nil.
func (s *Service) ownerOf(lock string) *instance {
	token := s.w.Nodes[0].Server().Client().Get(s.w.T.Context(), s.w.Keyspace(0).Lock(lock)).Val()
	for _, in := range s.instances {
		if in.owns(token) {
			return in
		}
	}
	return nil
}

// locksOf returns the locks that a process has on a majority of the nodes.
func (s *Service) locksOf(in *instance) (locks []string) {
	ctx, votes := s.w.T.Context(), map[string]int{}
	for i, node := range s.w.Nodes {
		c, prefix := node.Server().Client(), string(s.w.Keyspace(i))
		keys, err := c.Keys(ctx, prefix+"[ao]*").Result()
		require.NoError(s.w.T, err)
		for k, token := range c.MGet(ctx, keys...).Val() {
			if lock := strings.TrimPrefix(keys[k], prefix); in.owns(fmt.Sprint(token)) {
				if votes[lock]++; votes[lock] == len(s.w.Nodes)/2+1 {
					locks = append(locks, lock)
				}
			}
		}
	}
	return locks
}

// owns returns whether a token ends with the process's label, which is host:pid.
func (in *instance) owns(token string) bool {
	return strings.HasSuffix(token, fmt.Sprint(":", in.Pid()))
}

// witnessed returns the tally, with what the processes have logged.
func (s *Service) witnessed() *tally {
	logged := func(text string) (n int64) {
		for _, in := range s.instances {
			n += int64(strings.Count(in.Log(), text))
		}
		return n
	}
	s.tally[fenceRefused].Store(logged(fencesql.ErrStale.Error()))
	s.tally[lockLost].Store(logged("level=ERROR"))
	s.tally[leaderChanged].Store(max(0, logged("elected to send the outbox")-1))
	return &s.tally
}
