package node

import (
	"container/heap"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/voters"
)

// A request without an answer may be applied later: its bytes wait in the socket buffer of a frozen server, even after the connection was
// closed. So each acquire and renewal carries a latest second, one to two seconds past its timeout, after which the script refuses it.
// Until then, a release that the server confirms may have run too early:
//
//	the server's clock ----------------------------------------- latest second ------------------>
//	    acquire times out:   released, and put     the acquire        |        released again:
//	    token in doubt       on the undo list      is applied         |        gone for certain
//
// A token leaves the undo list once a release has run after that second, or when its keys have expired one TTL later. Releases that fail
// or are refused go on the list, too.

const (
	// maxUndoList bounds the undo list of a node: some 20 MB with names of usual length, after minutes of failed rounds.
	maxUndoList = 65536
	// undoBatch is how many releases of the undo list go into one pipeline, so that they never hold up votes for long.
	undoBatch = 64
	// undoRetry is the pause before a release that a server refused, or did not answer, is tried again.
	undoRetry = 200 * time.Millisecond
	// undoRepeat is the longest pause between the releases of a token in doubt. A clock reading over a slow link puts its latest second far ahead.
	undoRepeat = time.Second
	// maxLateness is how long after its timeout a request's latest second ends at most.
	maxLateness = 3 * time.Second
)

// noteDoubt notes that a request without an answer may still create keys, if any of its bytes may have left.
func (n *Node) noteDoubt(r *Request, wrote bool) {
	if wrote && r.Op.MayCreate() {
		n.mu.Lock()
		n.undos.doubt(r.Token, r.latest)
		n.mu.Unlock()
	}
}

// settleRelease puts a release on the undo list if it did not settle the matter: the server refused it, or a request with the same token
// is in doubt and may still be applied after it.
func (n *Node) settleRelease(r *Request, answer protocol.Kind) {
	n.mu.Lock()
	latest, doubt := n.undos.uncertain[r.Token]
	if answer != protocol.Granted || doubt && n.server.micros/1_000_000 <= latest {
		n.undoLaterLocked(r)
	}
	n.mu.Unlock()
}

// undoLaterLocked puts a release on the undo list. n.mu must be held.
func (n *Node) undoLaterLocked(r *Request) {
	now := n.clock.Mono()
	latest := n.undos.uncertain[r.Token]
	first := n.undos.len() == 0
	due := now
	if latest > 0 {
		due = now.Add(min(n.server.untilPast(latest, now), clock.Forever))
	}
	dropped := n.undos.add(&undo{
		keys: r.Keys, token: r.Token, next: r.Next.Deferred(), latest: latest,
		due:    min(due, now.Add(undoRetry)), // once at once: most often nothing of it is left
		expiry: r.keysEnd(due),
	})
	n.undoDropped.Add(uint64(dropped))
	if first {
		n.events.UndoPending(n.name, n.undos.len(), n.down)
	}
}

// keysEnd returns when the keys of a release have expired, if they were last written at the given time.
func (r *Request) keysEnd(written clock.Mono) clock.Mono {
	return written.Add(min(r.TTL, clock.Forever) + time.Second)
}

// upkeepDueLocked returns when the server's clock has to be read, or something has to be undone. n.mu must be held.
func (n *Node) upkeepDueLocked() clock.Mono {
	due := clock.Never
	switch {
	case !n.hasLanded(n.lastUpkeep), n.isBlocked():
		return due
	case n.clockStale:
		return atOnce
	case !n.closing:
		due = n.clockDue()
	}
	return min(due, n.undoDueLocked())
}

func (n *Node) undoDueLocked() clock.Mono {
	if due, ok := n.undos.next(); ok {
		return max(due, n.undoPausedUntil)
	}
	return clock.Never
}

// sendUpkeep reads the server's clock, and in the same pipeline releases what is due on the undo list.
func (n *Node) sendUpkeep() {
	n.arrears.prune(n)
	f := n.newFlight(upkeep)
	f.asked = n.voters.Now()
	n.clockAskedAt = f.asked.Mono // a server that refuses TIME is not asked more often for it
	f.undos = n.takeUndos(f.asked.Mono)
	for _, u := range f.undos {
		q := &protocol.Question{Op: protocol.Release, Keys: u.keys, Token: u.token, Next: u.next}
		r := &Request{Question: q, Resent: true} // so each has a call of its own
		f.requests, f.work = append(f.requests, r), f.work+r.work()
	}
	n.add(f, n.conn.time)
	n.pack(f)
	n.launch(f, 0)
	n.lastUpkeep = f.number
}

// settleUpkeep takes the replies to sendUpkeep, as far as they have come.
func (n *Node) settleUpkeep(f *flight, heard clock.Instant) {
	asked, second := f.asked.Mono, int64(0)
	n.clockStale = false
	if micros, ok := n.conn.micros(); ok {
		second = micros / 1_000_000
		n.voter.Compare(voters.Sample{Micros: micros, Asked: f.asked, Heard: heard})
		n.noteClock(micros, asked)
	}
	if len(f.undos) > 0 {
		n.undoPausedUntil = 0
	}
	for i, u := range f.undos {
		v, answered := f.calls[i].answer(0, f.requests[i])
		if answered && v.Kind != protocol.Granted {
			n.undoPausedUntil = asked.Add(undoRetry)
		}
		if isNoScript(f.calls[i].cmd.Err()) {
			n.reloadScript(f)
		}
		n.settleUndo(u, v, second, asked)
	}
}

// takeUndos returns the entries to release now.
func (n *Node) takeUndos(now clock.Mono) []*undo {
	n.mu.Lock()
	defer n.mu.Unlock()
	limit := undoBatch
	switch {
	case now < n.undoPausedUntil:
		limit = 0
	case n.undoPausedUntil > 0:
		limit = 1 // one finds out; all of them, as often as that, would be a storm
	case n.closing:
		limit = MaxBatch
	}
	return n.undos.take(now, limit)
}

// settleUndo removes an entry whose release ran after its latest second, and otherwise plans the next try. second is the server's time
// before that release; 0 if unknown.
func (n *Node) settleUndo(u *undo, v protocol.Answer, second int64, asked clock.Mono) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case v.Kind == protocol.Granted && second > u.latest:
		n.undos.remove(u)
		n.undone.Add(1)
	case v.Kind == protocol.Granted && second > 0:
		n.undos.retry(u, asked.Add(min(max(n.server.untilPast(u.latest, asked), time.Millisecond), undoRepeat)))
	default: // refused or unanswered; never at once, for a server that chokes on it would be asked without end
		n.undos.retry(u, asked.Add(undoRetry))
	}
}

// undo is a token that may still own keys on a node although nobody wants it.
type undo struct {
	keys   []string
	token  string
	next   protocol.Action
	latest int64      // the server's clock must have left this second when the release runs; 0: any time will do
	due    clock.Mono // when to ask next
	expiry clock.Mono // when the key is gone by itself
}

// undoList holds what a node still has to undo, soonest first. It is guarded by its node's mutex.
type undoList struct {
	entries undoHeap
	tokens  map[string]*undo

	// uncertain are the tokens of requests that went out and were never answered, whose handle may be alive: their
	// release needs the same care. In the order in which they came, which is nearly that of their seconds.
	uncertain map[string]int64
	order     []string
}

// doubt notes that a request for token may be applied until the given second of the server's clock.
func (l *undoList) doubt(token string, latest int64) {
	if l.uncertain == nil {
		l.uncertain = make(map[string]int64)
	}
	if _, ok := l.uncertain[token]; !ok {
		if len(l.order) >= maxUndoList {
			l.dropOldest()
		}
		l.order = append(l.order, token)
	}
	l.uncertain[token] = max(l.uncertain[token], latest)
}

// addDoubts adds those of another list.
func (l *undoList) addDoubts(from *undoList) {
	for _, token := range from.order {
		l.doubt(token, from.uncertain[token])
	}
}

// settle forgets doubts about seconds that the server's clock has left.
func (l *undoList) settle(second int64) {
	for len(l.order) > 0 && l.uncertain[l.order[0]] < second {
		l.dropOldest()
	}
}

func (l *undoList) dropOldest() {
	delete(l.uncertain, l.order[0])
	l.order = l.order[1:]
	if len(l.order) == 0 {
		l.order = nil // lets go of what the slice has grown to
	}
}

// add takes an entry, or merges it with the one of the same token. It returns how many old entries had to go.
func (l *undoList) add(u *undo) (dropped int) {
	u.latest = max(u.latest, l.uncertain[u.token])
	if old, ok := l.tokens[u.token]; ok {
		old.latest = max(old.latest, u.latest)
		old.expiry = max(old.expiry, u.expiry)
		return 0
	}
	if l.tokens == nil {
		l.tokens = make(map[string]*undo)
	}
	if len(l.entries) >= maxUndoList {
		l.remove(heap.Pop(&l.entries).(*undo))
		dropped = 1
	}
	l.tokens[u.token] = u
	heap.Push(&l.entries, u)
	return dropped
}

// take removes up to limit entries that are due, for one try. Those whose key is gone by itself are dropped.
func (l *undoList) take(now clock.Mono, limit int) []*undo {
	var due []*undo
	for len(l.entries) > 0 && l.entries[0].due <= now {
		gone := l.entries[0].expiry <= now
		if !gone && len(due) >= limit {
			break
		}
		u := heap.Pop(&l.entries).(*undo)
		if gone {
			l.remove(u)
		} else {
			due = append(due, u)
		}
	}
	return due
}

// extend keeps all entries for longer, so that moving our clock forward does not make them look expired.
func (l *undoList) extend(jump time.Duration) {
	for _, u := range l.tokens {
		u.expiry = u.expiry.Add(jump)
	}
}

// retry puts back an entry that is not settled yet.
func (l *undoList) retry(u *undo, due clock.Mono) {
	u.due = due
	heap.Push(&l.entries, u)
}

func (l *undoList) remove(u *undo) { delete(l.tokens, u.token) }

// len counts the tokens that may still own keys, including those of a try under way.
func (l *undoList) len() int { return len(l.tokens) }

// next says when the first entry is due.
func (l *undoList) next() (clock.Mono, bool) {
	if len(l.entries) == 0 {
		return 0, false
	}
	return l.entries[0].due, true
}

type undoHeap []*undo

func (h undoHeap) Len() int           { return len(h) }
func (h undoHeap) Less(i, j int) bool { return h[i].due < h[j].due }
func (h undoHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *undoHeap) Push(x any)        { *h = append(*h, x.(*undo)) }
func (h *undoHeap) Pop() any {
	old := *h
	u := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	return u
}
