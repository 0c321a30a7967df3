package run

import (
	"errors"
	"strconv"
	"sync"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/token"
)

const (
	linePeriod    = time.Minute
	linesInPeriod = 10 // of a standby: a bad network can change its state with each attempt
)

// stateLog writes a line for each change of state of redlock lead. A term always gets its two
// lines. If a standby has used up those of a period, its latest state is written when the period
// ends.
type stateLog struct {
	name    string // read-only, like permits and notef
	permits int
	notef   func(format string, args ...any)

	mu        sync.Mutex // guards the fields below; notef does not block
	leads     bool
	queued    bool // the last attempt found a leader, so the wait is in the nodes' queues
	latest    standbyState
	written   standbyState // zero after a term
	writtenAt time.Time
	periodEnd time.Time
	lines     int         // in this period
	deferred  *time.Timer // writes latest at periodEnd
}

// standbyState is what keeps a standby from leading.
type standbyState struct {
	leader  string // who leads, as a sentence; "" if there is no quorum
	problem string // why there is none
}

// denied takes the error of an attempt to acquire.
func (l *stateLog) denied(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.queued = errors.Is(err, redlock.ErrHeld); !l.queued {
		l.standByLocked(standbyState{problem: cli.Explain(err)})
	} else if holder := holderOf(err); holder != nil {
		// Without a holder, the lock is on its way to another standby.
		l.standByLocked(l.behind(holder))
	}
}

// isQueued returns whether the wait makes too few attempts to show a change. Without a quorum it
// makes many, and they know more than an inspection, which needs no votes.
func (l *stateLog) isQueued() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.queued
}

// inspected takes the result of Pool.Inspect.
func (l *stateLog) inspected(h *redlock.Holding, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case !l.queued:
	case err != nil:
		l.standByLocked(standbyState{problem: cli.Explain(err)})
	case len(h.Holders) > 0:
		l.standByLocked(l.behind(h.Holders[0]))
	}
}

func (l *stateLog) behind(leader *redlock.Holder) standbyState {
	if l.permits > 1 {
		return standbyState{leader: "all " + strconv.Itoa(l.permits) + " permits are taken"}
	}
	if leader.Left < 0 {
		return standbyState{leader: "another program's key never expires, so nobody can lead; " + seeInspect}
	}
	if leader.Label == "" {
		return standbyState{leader: "the leader is another program"}
	}
	return standbyState{leader: "the leader is " + strconv.Quote(leader.Label)}
}

// leading begins a term.
func (l *stateLog) leading(lock *redlock.Lock) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.leads, l.queued = true, false
	l.forgetLocked()
	owner, _ := token.Read(lock.Token())
	permit := ""
	if lock.Permits() > 0 {
		permit = "permit " + strconv.Itoa(lock.Permit()) + " and "
	}
	l.notef("leading %s as %q, with %sfencing token %d", reason.Quote(l.name), owner.Label, permit, lock.Fence())
}

// ended ends a term.
func (l *stateLog) ended(why string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.leads = false
	l.notef("no longer leading %s: %s", reason.Quote(l.name), why)
}

// close drops a line that is still deferred.
func (l *stateLog) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.forgetLocked()
}

func (l *stateLog) forgetLocked() {
	l.latest, l.written = standbyState{}, standbyState{}
	if l.deferred != nil {
		l.deferred.Stop()
	}
}

// standByLocked notes a standby's state, unless a term has begun: events come through a queue, and
// may be older.
func (l *stateLog) standByLocked(s standbyState) {
	if !l.leads {
		l.latest = s
		l.writeLocked()
	}
}

// writeLocked writes the latest state if it is news. The lack of a quorum is news once in a period,
// because its reason may have changed.
func (l *stateLog) writeLocked() {
	now, s := time.Now(), l.latest
	stillNoQuorum := s.problem != "" && l.written.problem != ""
	if stillNoQuorum && now.Sub(l.writtenAt) < linePeriod || !stillNoQuorum && s == l.written {
		return
	}
	if !now.Before(l.periodEnd) {
		l.periodEnd, l.lines = now.Add(linePeriod), 0
	}
	if l.lines == linesInPeriod {
		l.deferLocked()
		return
	}
	l.lines++
	l.written, l.writtenAt = s, now
	l.notef("standby for %s: %v", reason.Quote(l.name), s)
}

func (l *stateLog) deferLocked() {
	if l.deferred != nil {
		l.deferred.Stop()
	}
	l.deferred = time.AfterFunc(time.Until(l.periodEnd), func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.writeLocked()
	})
}

func (s standbyState) String() string {
	if s.problem != "" {
		return s.problem
	}
	return s.leader
}
