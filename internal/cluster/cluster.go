// Package cluster finds the master of a hash slot in a Redis Cluster.
//
// No single server can be believed: a master that was replaced while it was frozen or cut off still claims its slots, and a replica
// that is cut off claims them after a TAKEOVER. So a Locator takes a census of all masters, and says which of them agree. Whether
// those are enough is for package voters to decide.
//
// Each server is asked by itself, and its last report is kept. So a slow one holds up nobody, and is still heard.
package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
)

// Description is what the user says about a cluster.
type Description struct {
	Seeds       []string
	Options     func(addr string) *redis.Options // how to connect to one of its servers; the result is read-only
	DialTimeout time.Duration                    // to find a master and connect to it
}

// Send sends commands on a connection of their own. It returns in bounded time, and soon after ctx ends. A server's error stays with its
// command.
type Send func(ctx context.Context, addr string, cmds ...redis.Cmder) error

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
	send     Send // set by NewLocator, then read-only, like the others of this group
	clock    clock.Clock
	patience time.Duration // for an answer, before we look elsewhere
	forSeeds time.Duration // how long after the first report silent seeds are waited for, if they could outvote it
	ctx      context.Context
	cancel   context.CancelFunc

	mu      sync.Mutex // guards the fields below
	census  census
	asking  int           // goroutines: one for each server whose answer is outstanding
	changed chan struct{} // closed and replaced with each answer
	read    clock.Instant // the clock's last reading
	elapsed time.Duration // until then
}

const (
	// minAge is how long a report is used at least. It bounds the connections that a pool makes while a master is down.
	minAge = 500 * time.Millisecond
	// patiences is how many of them the masters get, after as long as the first report took.
	patiences = 4
)

// NewLocator makes a locator. It sends nothing yet.
func NewLocator(d *Description, send Send, c clock.Clock, patience time.Duration) *Locator {
	l := &Locator{send: send, clock: c, patience: patience, forSeeds: d.DialTimeout / 2, census: newCensus(d.Seeds), changed: make(chan struct{})}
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

// Locate returns the master of a slot. It blocks until enough masters have answered, no more will soon, or ctx ends.
func (l *Locator) Locate(ctx context.Context, slot int, q Query) (Location, error) {
	l.mu.Lock()
	began := l.nowLocked()
	l.census.forget(began - memory)
	l.mu.Unlock()
	since, seedsDue, giveUp := began-min(max(q.MaxAge, minAge), memory/2), clock.Forever, clock.Forever
	for {
		// 1. Ask those whose reports are too old.
		l.mu.Lock()
		now := l.nowLocked()
		impatient := now-began >= l.patience
		pending := l.askLocked(l.census.wanted(since, false), since)
		if !l.census.hasReport(since) && (impatient || !pending) {
			pending = l.askLocked(l.census.wanted(since, true), since)
		}
		at, enough, err := l.census.locate(slot, since)
		changed, lead := l.changed, l.census.lead()

		// 2. Return if that is enough. Seeds that could make it a tie get some patience, and those that could outvote ours more.
		if at.ID != "" {
			seedsDue = min(seedsDue, now+l.forSeeds)
		}
		settled := l.census.inUse || lead > 0 || lead == 0 && impatient || now >= seedsDue
		if at.ID != "" && settled {
			giveUp = min(giveUp, now+(now-began)+patiences*l.patience)
		}
		if enough && settled && !q.All || !pending || now >= giveUp {
			l.census.inUse = l.census.inUse || err == nil
			l.mu.Unlock()
			return at, err
		}
		l.mu.Unlock()

		// 3. Wait for the next answer.
		timer := time.NewTimer(min(l.patience, giveUp-now))
		select {
		case <-changed:
		case <-timer.C:
		case <-ctx.Done():
		}
		if timer.Stop(); ctx.Err() != nil {
			return Location{}, ctx.Err()
		}
	}
}

// nowLocked returns a time that counts suspensions and never falls, even if the wall clock is set back. l.mu must be held.
func (l *Locator) nowLocked() time.Duration {
	now := l.clock.Now()
	l.read, l.elapsed = now, l.elapsed+max(0, clock.Elapsed(l.read, now))
	return l.elapsed
}

// askLocked asks those of the servers that were last asked before since. It returns whether the answer of any is outstanding. l.mu must
// be held.
func (l *Locator) askLocked(servers []*server, since time.Duration) (pending bool) {
	for _, s := range servers {
		if !s.busy && s.askedAt < since && l.ctx.Err() == nil {
			s.busy, s.askedAt = true, l.nowLocked()
			asked := l.read
			l.asking++
			go func() {
				r, err := l.ask(l.ctx, s.addr)
				l.mu.Lock()
				defer l.mu.Unlock()
				r.asked, r.arrived = asked, l.nowLocked()
				l.asking--
				l.census.add(s, r, err)
				close(l.changed)
				l.changed = make(chan struct{})
			}()
		}
		pending = pending || s.busy
	}
	return pending
}
