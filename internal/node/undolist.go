package node

import (
	"container/heap"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// undo is a token that may still own keys on a node although nobody wants it.
type undo struct {
	keys  []string
	token string
	next  protocol.Action
	// latest is the second that the server's clock must have left when the release runs; 0: any
	// time will do.
	latest int64
	due    clock.Mono // when to ask next
	expiry clock.Mono // when the key is gone by itself
}

// undoList holds what a node still has to undo, soonest first. Its owner guards it.
type undoList struct {
	entries undoHeap
	tokens  map[string]*undo
	// heirs has the tokens to which entries pass keys. An earlier copy of such a release may still
	// be applied, so the release of an heir is not final before that entry is.
	heirs map[string]bool

	// inDoubt has the latest seconds for the tokens of requests that went out and were never
	// answered, whose handle may be alive: their release needs the same care. In the order in which
	// they came, which is nearly that of their seconds.
	inDoubt map[string]int64
	order   []string
}

// doubt notes that a request for token may be applied until the given second of the server's clock.
func (l *undoList) doubt(token string, latest int64) {
	if l.inDoubt == nil {
		l.inDoubt = make(map[string]int64)
	}
	if _, ok := l.inDoubt[token]; !ok {
		if len(l.order) >= maxUndoList {
			l.dropOldest()
		}
		l.order = append(l.order, token)
	}
	l.inDoubt[token] = max(l.inDoubt[token], latest)
}

// addDoubts adds those of another list.
func (l *undoList) addDoubts(from *undoList) {
	for _, token := range from.order {
		l.doubt(token, from.inDoubt[token])
	}
}

// settle forgets doubts about seconds that the server's clock has left.
func (l *undoList) settle(second int64) {
	for len(l.order) > 0 && l.inDoubt[l.order[0]] < second {
		l.dropOldest()
	}
}

func (l *undoList) dropOldest() {
	delete(l.inDoubt, l.order[0])
	l.order = l.order[1:]
	if len(l.order) == 0 {
		l.order = nil // lets go of what the slice has grown to
	}
}

// add takes an entry, or merges it with the one of the same token. It returns how many old entries
// had to go.
func (l *undoList) add(u *undo) (dropped int) {
	u.latest = max(u.latest, l.inDoubt[u.token])
	if old, ok := l.tokens[u.token]; ok {
		old.latest = max(old.latest, u.latest)
		old.expiry = max(old.expiry, u.expiry)
		return 0
	}
	if l.tokens == nil {
		l.tokens, l.heirs = make(map[string]*undo), make(map[string]bool)
	}
	if len(l.entries) >= maxUndoList {
		l.remove(heap.Pop(&l.entries).(*undo))
		dropped = 1
	}
	l.tokens[u.token] = u
	if u.next.Passes() {
		l.heirs[u.next.HeirToken()] = true
	}
	heap.Push(&l.entries, u)
	return dropped
}

// take removes up to limit entries that are due, for one try. Those whose key is gone by itself are
// dropped.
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

// park adds a copy of an entry for a server that has no node. Nothing can be sent, so it is due
// only when it expires.
func (l *undoList) park(u undo, now clock.Mono) {
	if u.due = u.expiry; u.expiry > now {
		l.add(&u)
	}
}

// dropExpired removes entries from the front whose keys are gone by themselves.
func (l *undoList) dropExpired(now clock.Mono) { l.take(now, 0) }

// extend keeps all entries for longer, so that moving our clock forward does not make them look
// expired.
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

func (l *undoList) remove(u *undo) {
	delete(l.tokens, u.token)
	if u.next.Passes() {
		delete(l.heirs, u.next.HeirToken())
	}
}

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
