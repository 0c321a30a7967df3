package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/timing"
	"github.com/redlock/redlock/redlocktest"
)

const (
	maxPause = 3 * time.Second        // of new locks with three votes, in a fault of one shard
	busy     = 500 * time.Millisecond // how late a loss may be reported: dozens of servers share the machine
)

// scene is one cluster on which faults follow each other. It has a keyspace for each number of votes, so a fault tests them all.
type scene struct {
	*servers.Cluster
	times
	t         *testing.T
	random    *rand.Rand
	longest   time.Duration // for which a fault lingers
	keyspaces []*keyspace
	report    *report
}

// addKeyspace picks a prefix of which this vote, and no other, is on this shard.
func (s *scene) addKeyspace(votes, vote, shard int) {
	for n := 0; ; n++ {
		prefix := fmt.Sprintf("%d-%d:", votes, n)
		if slot := slotOf(prefix, vote, votes); s.Master(slot) == s.All()[shard] && spread(s.Cluster, prefix, votes) {
			initialize(s.t, s.Cluster, prefix, votes)
			s.keyspaces = append(s.keyspaces, &keyspace{scene: s, votes: votes, prefix: prefix, slot: slot,
				history: redlocktest.NewHistory(), store: redlocktest.NewStore()})
			return
		}
	}
}

// spread returns whether each vote has a master to itself.
func spread(c *servers.Cluster, prefix string, votes int) bool {
	masters := map[*servers.Member]bool{}
	for vote := range votes {
		masters[c.Master(slotOf(prefix, vote, votes))] = true
	}
	return len(masters) == votes
}

// play inflicts the faults under working clients, and then checks the histories.
func (s *scene) play(plan []kind) {
	ctx, cancel := context.WithCancel(context.Background())
	var working sync.WaitGroup // ends with ctx
	defer s.judge()
	defer working.Wait()
	defer cancel()
	for _, k := range s.keyspaces {
		k.start(ctx, &working)
	}
	s.awaitCalm()
	for _, kind := range plan {
		if !kind.atomic || s.CanMigrateAtomically() {
			s.inflict(kind)
		}
	}
}

// inflict plays one fault, and measures it until all is well again.
func (s *scene) inflict(kind kind) {
	f := s.newFault()
	s.t.Logf("%s %s: master %s, replica %s", time.Now().Format(time.StampMilli), kind.name, f.master.Addr(), f.replica.Addr())
	var held [][heldLocks]*redlocktest.RecordedLock
	var began []time.Duration
	for _, k := range s.keyspaces {
		k.takePauses()
		held, began = append(held, k.holding()), append(began, k.history.Now())
		k.history.Add(redlocktest.Record{Kind: redlocktest.Fault, Text: kind.name})
	}
	defer func() {
		if timing.Failed(s.t) {
			for i, k := range s.keyspaces {
				s.t.Logf("%d votes, %s:\n%s", k.votes, kind.name, k.nodeEvents(began[i]))
			}
		}
	}()

	kind.play(f)
	s.awaitCalm()

	for i, k := range s.keyspaces {
		k.history.Add(redlocktest.Record{Kind: redlocktest.Healed, Text: kind.name})
		r := result{faults: 1}
		r.pause, r.first = k.takePauses()
		var lost error
		for _, l := range held[i] {
			if err := l.Err(); err == nil {
				r.kept++
			} else {
				lost = err
			}
		}
		s.report.add(k.votes, kind.name, r)
		if k.votes > 1 && !kind.several {
			s.checkMasked(kind, r, lost, k.delay(began[i]))
		}
	}
}

// checkMasked checks the promise of three votes.
func (s *scene) checkMasked(kind kind, r result, lost error, delay time.Duration) {
	if lost != nil {
		var t testing.TB = s.t
		if timing.IsExpiry(lost.Error()) {
			t = timing.Sensitive(t)
		}
		t.Errorf("%s: three votes kept %d of %d locks; timers were up to %v late: %v", kind.name, r.kept, heldLocks, delay, lost)
	}
	if max(r.pause, r.first) > maxPause {
		timing.Sensitive(s.t).Errorf("%s: with three votes a free lock took %v, and %v in a new process; timers were up to %v late",
			kind.name, r.pause, r.first, delay)
	}
}

// awaitCalm waits until the cluster is whole, all nodes vote, and new processes have then tried for the locks of others.
func (s *scene) awaitCalm() {
	s.t.Helper()
	s.AwaitWhole()
	since := time.Now()
	rounds := map[*keyspace]int64{}
	for _, k := range s.keyspaces {
		rounds[k] = k.rounds.Load()
	}
	await(s.t, 3*s.wait(), func() (err error) {
		for _, k := range s.keyspaces {
			if why := k.calm(since); why != nil {
				err = errors.Join(err, fmt.Errorf("%d votes: %w", k.votes, why))
			} else if k.rounds.Load() == rounds[k] {
				err = errors.Join(err, fmt.Errorf("%d votes: a new process gets no lock", k.votes))
			}
		}
		return err
	})
}

func (s *scene) judge() {
	for _, k := range s.keyspaces {
		s.report.addLocks(k.votes, k.history.Summary().Acquired)
		if err := errors.Join(k.history.CheckExclusive(), k.history.CheckFences(),
			k.history.CheckStore(redlocktest.WithFinal(shared, k.store.Value(shared)))); err != nil {
			s.report.addViolation(k.votes)
			s.t.Errorf("%d votes: %v\n%s", k.votes, err, k.nodeEvents(0))
		}
		if err := k.history.CheckHonest(busy, redlocktest.WithCauseWindow(s.ttl)); err != nil {
			timing.Sensitive(s.t).Errorf("%d votes: %v", k.votes, err)
		}
	}
}

// delay returns how late this process's timers have been at worst.
func (k *keyspace) delay(since time.Duration) (worst time.Duration) {
	for _, r := range k.history.Records() {
		switch {
		case r.At < since:
		case r.Kind == redlocktest.Delayed:
			worst = max(worst, r.Late)
		case r.Kind == redlocktest.Frozen:
			worst = max(worst, r.At-r.Began)
		}
	}
	return worst
}

// nodeEvents lists the faults, and what the long-lived clients saw of them.
func (k *keyspace) nodeEvents(since time.Duration) string {
	var b strings.Builder
	for _, r := range k.history.Records() {
		if r.At >= since && (r.Kind == redlocktest.Fault || r.Kind == redlocktest.NodeEvent && (r.Client == "holder" || r.Client == "taker")) {
			fmt.Fprintf(&b, "%8.3f s %s %s %s\n", (r.At - since).Seconds(), r.Client, r.Node, r.Text)
		}
	}
	return b.String()
}
