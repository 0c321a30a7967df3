// Package cluster finds the master of a hash slot in a Redis Cluster.
//
// No single server can be believed: a master that was replaced while it was frozen or cut off still
// claims its slots, and a replica that is cut off claims them after a TAKEOVER. So a Locator takes
// a census of all masters, and says which of them agree. Whether those are enough is for package
// voters to decide.
//
// Each server is asked by itself, and its last report is kept. So a slow one holds up nobody, and
// is still heard.
package cluster

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/overtime"
)

// Description is what the user says about a cluster.
type Description struct {
	Seeds []string
	Slots []int // those that can be located
	// Options says how to connect to one of the cluster's servers. The result is read-only.
	Options     func(addr string) *redis.Options
	DialTimeout time.Duration // to find a master and connect to it
}

// Transport reaches the servers of a cluster. The calls for one address do not overlap.
type Transport interface {
	// Send sends commands in one pipeline, and may keep the connection. It returns in bounded time,
	// and soon after ctx ends. A server's error stays with its reply.
	Send(ctx context.Context, addr string, cmds ...[]any) ([]*redis.Cmd, error)
	// HangUp makes the next Send to this address dial again.
	HangUp(addr string)
}

// Query says how good a census has to be.
type Query struct {
	MaxAge time.Duration // of the reports
	All    bool          // wait a while for every master, not only for half of them
}

// Location is who owns a slot, by a census.
type Location struct {
	Addr, ID  string
	Witnesses map[string]clock.Instant // the other masters that say so: by ID, when they were asked
}

// Locator finds masters in one cluster. Its methods are safe for concurrent use.
type Locator struct {
	transport Transport // set by NewLocator, then read-only, like the others of this group
	slots     []int
	clock     clock.Clock
	patience  time.Duration // for an answer, before we look elsewhere
	// forSeeds is how long after the first report silent seeds are waited for, if they could
	// outvote it.
	forSeeds time.Duration
	ctx      context.Context
	cancel   context.CancelFunc

	memberIDs atomic.Pointer[counts] // those of the census, for IsMember

	mu          sync.Mutex // guards the fields below
	census      census
	directories directories
	asking      int           // goroutines: one for each server whose answer is outstanding
	changed     chan struct{} // closed and replaced with each answer
	read        clock.Instant // the clock's last reading
	elapsed     time.Duration // until then
}

const (
	// minAge is how long a report is used at least. It bounds the connections that a pool makes
	// while a master is down.
	minAge = 500 * time.Millisecond
	// patiences is how many of them the masters get, after as long as the first report took.
	patiences = 4
)

// NewLocator makes a locator. It sends nothing yet.
func NewLocator(d *Description, t Transport, c clock.Clock, patience time.Duration) *Locator {
	l := &Locator{transport: t, slots: d.Slots, clock: c, patience: patience, forSeeds: d.DialTimeout / 2,
		census: newCensus(d.Seeds), directories: directories{}, changed: make(chan struct{})}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	return l
}

// Close ends all questions, and waits for that. If a user's dialer hangs, it gives up after limit.
func (l *Locator) Close(limit time.Duration) {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	for {
		l.mu.Lock()
		l.cancel()
		asking, changed := l.asking, l.changed
		l.mu.Unlock()
		if asking == 0 {
			return
		}
		select {
		case <-changed:
		case <-timer.C:
			return
		}
	}
}

// Locate returns the master of a slot. It blocks until enough masters have answered, no more will
// soon, or ctx ends.
func (l *Locator) Locate(ctx context.Context, slot int, q Query) (Location, error) {
	l.mu.Lock()
	began := l.nowLocked()
	l.census.forget(began - memory)
	l.directories.forget(began - memory)
	l.mu.Unlock()
	since, seedsDue := began-min(max(q.MaxAge, minAge), memory/2), clock.Forever
	giveUp, isLimited := context.Background(), false
	for {
		// 1. Ask those whose reports are too old.
		l.mu.Lock()
		now := l.nowLocked()
		impatient := now-began >= l.patience
		pending := l.askLocked(l.census.wanted(false), since)
		if (impatient || !pending) && !l.census.hasReport(since) {
			pending = l.askLocked(l.census.wanted(true), since)
		}
		at, enough, err := l.census.locate(slot, since)
		changed, lead := l.changed, l.census.lead()

		// 2. Return if that is enough. Seeds that could make it a tie get some patience, and those
		// that could outvote ours more.
		if at.ID != "" {
			seedsDue = min(seedsDue, now+l.forSeeds)
		}
		settled := l.census.inUse || lead > 0 || lead == 0 && impatient || now >= seedsDue
		if at.ID != "" && settled && !isLimited {
			limited, cancel := overtime.WithTimeout(giveUp, now-began+patiences*l.patience, overtime.ForAnswer)
			defer cancel()
			giveUp, isLimited = limited, true
		}
		if enough && settled && !q.All || !pending || giveUp.Err() != nil {
			l.census.inUse = l.census.inUse || err == nil
			at.Witnesses = l.census.witnesses(-clock.Forever, slot, at.ID)
			l.mu.Unlock()
			return at, err
		}
		l.mu.Unlock()

		// 3. Wait for the next answer.
		timer := time.NewTimer(l.patience)
		select {
		case <-changed:
		case <-timer.C:
		case <-giveUp.Done():
		case <-ctx.Done():
		}
		if timer.Stop(); ctx.Err() != nil {
			return Location{}, ctx.Err()
		}
	}
}

// IsMember returns whether the server with this ID belongs to the cluster to which the seeds lead.
// It does not wait for a census.
func (l *Locator) IsMember(id string) bool {
	ids := l.memberIDs.Load()
	return ids != nil && (*ids)[id] > 0
}

// nowLocked returns a time that counts suspensions and never falls, even if the wall clock is set
// back. l.mu must be held.
func (l *Locator) nowLocked() time.Duration {
	now := l.clock.Now()
	l.read, l.elapsed = now, l.elapsed+max(0, clock.Elapsed(l.read, now))
	return l.elapsed
}

// askLocked asks those of the servers that were last asked before since. It returns whether the
// answer of any is outstanding. l.mu must be held.
func (l *Locator) askLocked(servers []*server, since time.Duration) (pending bool) {
	for _, s := range servers {
		if !s.busy && s.askedAt < since && l.ctx.Err() == nil {
			s.busy, s.askedAt = true, l.nowLocked()
			l.asking++
			go l.hear(s, l.read, len(l.directories) == 0) // Close ends it, and waits
		}
		pending = pending || s.busy
	}
	return pending
}

// hear asks a server, and enters its answer in the census.
func (l *Locator) hear(s *server, asked clock.Instant, withAddrs bool) {
	r, err := l.ask(s.addr, withAddrs)
	l.mu.Lock()
	keep := err == nil && l.census.mayStayConnected(s, &r)
	l.mu.Unlock()
	if !keep {
		l.transport.HangUp(s.addr)
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	r.asked, r.arrived = asked, l.nowLocked()
	l.asking--
	l.census.add(s, r, err)
	ids := l.census.members.ids
	l.memberIDs.Store(&ids)
	close(l.changed)
	l.changed = make(chan struct{})
}
