package node

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/node/dial"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/voters"
)

// Node is the transport to one Redis server that votes. group.Add makes one.
type Node struct {
	// Read-only, or safe for concurrent use.
	index    int
	name     string        // address without credentials
	timeout  time.Duration // voters.Options.BaseTimeout: it times connections and retries
	clock    clock.Clock
	events   Events
	voters   *voters.Voters
	cluster  *dial.Cluster // nil for a standalone server
	dialer   *dial.Dialer
	box      *mailbox
	identity *identity
	ledger   *ledger
	wake     wakeup
	ended    chan struct{} // closed when Run has ended

	// Only for the goroutine of Run, except for their atomic fields.
	voter  *voters.Voter
	link   link
	sender sender
	health health
	lookup lookup
	alarm  alarm
}

// Run sends what is submitted, and keeps the connection, the clock and the undo list. It ends after Close.
func (n *Node) Run() {
	defer close(n.ended)
	defer n.finish()
	defer n.alarm.stop()
	for {
		n.collect()
		now, st := n.clock.Mono(), n.sender.poll()
		if st.closing && (st.pending+n.sender.pending() == 0 || now >= st.closeBy) {
			return
		}
		voterDue := !st.closing && n.link.isOpen() && now >= n.voter.NextStep()
		if due := n.nextDue(st); due > now {
			n.alarm.sleep(due.Sub(now))
			continue
		}
		if n.isIdle() {
			n.disconnectIdle()
			continue
		}
		n.replaceSilent()
		if !n.link.isOpen() {
			n.connect()
			continue
		}
		if voterDue {
			if n.voter.Step(n); !n.link.isOpen() {
				continue
			}
		}
		n.sender.sendDue()
		n.followName()
		n.renewLogin()
	}
}

// nextDue returns when Run has something to do, unless it is woken before.
func (n *Node) nextDue(st status) clock.Mono {
	due := n.sender.requestsDue(st)
	switch {
	case st.down:
		due = n.health.retryAt
	case !n.link.isOpen() && (n.link.reconnect || n.voters.Gate.Started()):
		due = atOnce
	case !n.link.isOpen():
		due = min(due, st.undoDue)
	case st.closing:
		due = min(due, n.sender.upkeepDue(st))
	default:
		due = min(due, n.sender.upkeepDue(st), n.voter.NextStep())
	}
	if st.closing {
		return min(due, st.closeBy)
	}
	return due
}

// finish fails what Run leaves behind, and waits for the dialing goroutines until the pool gives up.
func (n *Node) finish() {
	n.giveUp(reason.Closed, clock.Forever)
	n.link.stopDialing()
	closeBy, _ := n.box.closeDeadline()
	n.dialer.Close(closeBy.Sub(n.clock.Mono()))
}

// Submit queues a request; Wake has it sent. It never blocks: a node that is down or closed answers at once.
func (n *Node) Submit(r *Request) {
	if why := n.box.submit(r); why != nil {
		r.Handler.Answered(protocol.Failed(why))
	}
}

// Wake makes the node's goroutine look for work.
func (n *Node) Wake() { n.wake.signal() }

// Close lets the node finish its queue and its undo list, until the given time. Then its goroutine ends.
func (n *Node) Close(giveUp clock.Mono) {
	n.box.close(giveUp)
	n.Wake()
}

// Abort breaks what is in flight, however long its connection would let it last.
func (n *Node) Abort() { n.link.abort() }

// Done is closed when Run has ended.
func (n *Node) Done() <-chan struct{} { return n.ended }

// IsUp returns whether the node accepts requests.
func (n *Node) IsUp() bool { return n.box.isUp() }

// IsCrowded returns whether more acquires of this process wait than one pipeline takes.
func (n *Node) IsCrowded() bool { return n.box.queuedAcquires() > MaxBatch }

// UndoKeys returns the set of keys in which the server may have a token that this pool has given up.
func (n *Node) UndoKeys() map[string]bool { return n.box.undoKeys() }

// IsSilent returns whether the connection will be replaced before its next use. now is a clock.Instant's Boot.
func (n *Node) IsSilent(now time.Duration) bool { return n.link.isSilent(now) }

// Server returns the server for which the node speaks; UnknownServer while it is down or idle.
func (n *Node) Server() protocol.ServerID { return n.identity.server() }

// Namesake returns an error if another node's name has led to this node's server. Either name may be the wrong one.
func (n *Node) Namesake() error { return n.identity.conflict() }

// TwinError returns why another node that reaches this node's server does not count.
func (n *Node) TwinError() error { return sameServerAs(n.name) }

// Micros returns the server's time at the pool's epoch, in microseconds since 1970; 0 while it is unknown.
func (n *Node) Micros() int64 { return n.sender.serverClock.atEpoch.Load() }

// DialTimeout returns how long the user's client may take to connect.
func (n *Node) DialTimeout() time.Duration { return n.dialer.Timeout() }

// PutForward prepares the node for a jump of our own clock: pending undos must not look expired, and the server's clock was read that
// much earlier.
func (n *Node) PutForward(jump time.Duration) {
	n.ledger.extend(n.box, jump)
	n.box.extendUndos(jump)
	n.sender.serverClock.putForward(jump)
}

// Counts is what Stats shows of a node's connection and queues.
type Counts struct {
	Connected   bool
	Down        error // why it gets no requests; nil while it is up
	Queued      int   // requests that wait to be sent
	Requests    uint64
	Pipelines   uint64
	Reconnects  uint64
	Timeouts    uint64
	RoundTrip   time.Duration // of the last pipeline
	UndoPending int           // tokens that the node may still hold although nobody wants them
	Undone      uint64
	UndoDropped uint64
}

// Counts returns the node's counters.
func (n *Node) Counts() Counts {
	owed := n.ledger.prune(n.box)
	c := n.box.counts()
	c.UndoPending += owed
	c.Connected, c.Reconnects, c.Timeouts = n.link.shared.Load() != nil, n.health.reconnects.Load(), n.health.timeouts.Load()
	c.Requests, c.Pipelines, c.RoundTrip = n.sender.counts()
	return c
}
