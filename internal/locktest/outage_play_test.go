package locktest

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	. "github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

// This file plays one cell of the table of outages, and records what it has cost.

// outageCell is one combination of the table.
type outageCell struct {
	kind  outageKind
	setUp outageSetUp
	lasts time.Duration
	load  outageLoad
}

func (c outageCell) String() string {
	return fmt.Sprintf("%s/%s/%v/%s", c.kind.name, c.setUp.name, c.lasts, c.load.name)
}

// perMinute returns what a limit for each minute allows in the outage. A short one counts as a
// minute.
func (c outageCell) perMinute(limit int) int { return int(float64(limit) * max(1, c.lasts.Minutes())) }

// play returns once all calls have ended, and the service has had a lock after the outage.
func (c outageCell) play(t *testing.T) *outageRecord {
	// 1. A service with held locks, and two further processes that will end during the outage.
	site, log := c.setUp.start(t), new(lineLog)
	r := &outageRecord{faulty: len(site.faulty), longest: map[callKind]time.Duration{}}
	site.faulty.delay(outageRoundTrip)
	asByDefault := slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelWarn})
	var lost, back, votesLost atomic.Int64
	service, way := site.pool(t, WithLogger(slog.New(asByDefault)),
		WithObserver(Observer{NodeLost: countIn(&lost), NodeBack: countIn(&back), VoteLost: countIn(&votesLost)}))
	held := lockMany(t, service, "held", 3)
	var leaving [2]*Pool
	for i := range leaving {
		leaving[i], _ = site.pool(t, WithLogger(nil))
		mustAcquire(t, leaving[i], fmt.Sprint("leaving", i))
	}
	time.Sleep(1500 * time.Millisecond)
	require.True(t, allVote(service), "before the outage")
	dials, accepted, lines := way.dials.Load(), way.accepted.Load(), len(log.lines())

	// 2. The outage. Its first call comes at once, and its last one just before the end.
	end, began := c.kind.fault(site), time.Now()
	var calls sync.WaitGroup
	at := func(d time.Duration, f func()) { calls.Go(func() { time.Sleep(d); f() }) }
	at(0, func() { c.load.run(r, service, began.Add(c.lasts)) })
	for i, l := range held {
		at(c.lasts*time.Duration(i*i)/5, func() { r.unlock(l) })
	}
	for i, p := range leaving {
		at(c.lasts*time.Duration(3*i)/4, func() { r.call(closeCall, p.Close) })
	}
	at(c.lasts/2, func() {
		newcomer, _ := site.pool(t, WithLogger(nil))
		var first sync.WaitGroup
		first.Go(func() { r.lock(firstWaitCall, newcomer, "patient newcomer") })
		r.lock(firstTryCall, newcomer, "newcomer")
		first.Wait()
		r.call(closeCall, newcomer.Close)
	})
	for ; time.Since(began) < c.lasts; time.Sleep(100 * time.Millisecond) {
		r.noteVotes(service.Stats().Nodes, time.Since(began))
	}
	r.dials, r.handshakes = int(way.dials.Load()-dials)/r.faulty, int(way.accepted.Load()-accepted)/r.faulty
	r.lines, r.earlyReturns = log.lines()[lines:], int(back.Load())
	r.reports = int(lost.Load() + votesLost.Load())

	// 3. The recovery.
	end()
	for ended := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		l, err := service.TryLock(bg, "afterwards")
		if r.firstLock = time.Since(ended); err == nil || r.firstLock > 2*wait {
			require.NoError(t, unlocked(l, err), "the pool does not recover")
			break
		}
	}
	calls.Wait()
	time.Sleep(max(c.kind.recovers, recoversWithin)) // for a node that the first lock did not need
	r.losses, r.returns = int(lost.Load()), int(back.Load())
	return r
}

func countIn(n *atomic.Int64) func(Event) { return func(Event) { n.Add(1) } }

// outageLoad makes calls for free resources until the given time, and returns when they have ended.
type outageLoad struct {
	name string
	run  func(r *outageRecord, p *Pool, until time.Time)
}

// loneCaller pauses for a second between its calls, and always wants the same resource.
func loneCaller(r *outageRecord, p *Pool, until time.Time) {
	for time.Now().Before(until) {
		for _, call := range []callKind{tryCall, waitCall} {
			r.lock(call, p, "a")
			time.Sleep(time.Second)
		}
	}
}

// steadyStream begins five calls a second, however long the earlier ones take.
func steadyStream(r *outageRecord, p *Pool, until time.Time) {
	var calls sync.WaitGroup
	for n := 0; time.Now().Before(until); n++ {
		calls.Go(func() { r.lock([]callKind{tryCall, waitCall}[n%2], p, fmt.Sprint("order", n)) })
		time.Sleep(200 * time.Millisecond)
	}
	calls.Wait()
}

// callKind is a call that has a time limit.
type callKind string

const (
	tryCall       callKind = "TryLock"
	waitCall      callKind = "Lock"
	firstTryCall  callKind = "first TryLock" // of a pool that is not connected yet
	firstWaitCall callKind = "first Lock"
	unlockCall    callKind = "Unlock"
	closeCall     callKind = "Close"
)

// maxWait is the WithMaxWait of each Lock.
const maxWait = 2 * time.Second

// outageRecord is what an outage has cost.
type outageRecord struct {
	faulty int // how many nodes

	// Of the service's pool. Only play writes these.
	losses, returns int           // calls of NodeLost and NodeBack
	reports         int           // of NodeLost and VoteLost during the outage
	earlyReturns    int           // of NodeBack during the outage
	lastVote        time.Duration // how far into the outage Stats last showed Votes for a faulty node
	falseAlarm      string        // the Stats of a healthy node that had no Votes
	dials           int           // to each faulty server, during the outage
	handshakes      int           // those of them that were accepted
	lines           []string      // logged during the outage
	firstLock       time.Duration // after the outage

	mu       sync.Mutex // guards the fields below, which are of all pools
	longest  map[callKind]time.Duration
	failures []error
}

func (r *outageRecord) String() string {
	return fmt.Sprintf("longest %v; %d failed; Votes until %v; %d dials, %d accepted; %d lines; first lock after %v",
		r.longest, len(r.failures), r.lastVote, r.dials, r.handshakes, len(r.lines), r.firstLock)
}

// lock makes one call for a resource, and unlocks it at once.
func (r *outageRecord) lock(kind callKind, p *Pool, resource string) {
	var l *Lock
	r.call(kind, func() (err error) {
		if kind == waitCall || kind == firstWaitCall {
			l, err = p.Lock(bg, resource, WithMaxWait(maxWait))
		} else {
			l, err = p.TryLock(bg, resource)
		}
		return err
	})
	if l != nil {
		r.unlock(l)
	}
}

func (r *outageRecord) unlock(l *Lock) { r.call(unlockCall, func() error { return l.Unlock(bg) }) }

func (r *outageRecord) call(kind callKind, f func() error) {
	began := time.Now()
	err := f()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.longest[kind] = max(r.longest[kind], time.Since(began))
	if err != nil {
		r.failures = append(r.failures, fmt.Errorf("%s: %w", kind, err))
	}
}

// noteVotes takes the nodes of Stats, of which the first ones are faulty.
func (r *outageRecord) noteVotes(nodes []NodeStats, since time.Duration) {
	for i, n := range nodes {
		if i < r.faulty && n.Votes {
			r.lastVote = since
		} else if i >= r.faulty && !n.Votes {
			r.falseAlarm = fmt.Sprintf("%+v", n)
		}
	}
}

func (l *lineLog) lines() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(strings.Lines(l.text.String()))
}
