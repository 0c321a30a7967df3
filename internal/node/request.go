package node

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// Request is a Question on its way to one node.
type Request struct {
	*protocol.Question
	Handler Handler
	// latest is the last second of the node's clock at which the request may be applied; 0 until it
	// is first sent.
	latest      int64
	MayRunTwice bool  // the server may apply an earlier copy, besides the one that was sent last
	resends     uint8 // after a cut or a refusal of the whole call
	ownDenials  uint8 // see sender.askAgain
}

// LastSecond returns the last second of the server's clock in which r may be applied; 0 if it was
// never sent. It is for Answered.
func (r *Request) LastSecond() int64 { return r.latest }

// bytesPerKey is the length of a name that costs a server as much as one more key.
const bytesPerKey = 1 << 10

// work estimates how long the server takes for r, in keys.
func (r *Request) work() int {
	size := 0
	for _, k := range r.Keys {
		size += len(k)
	}
	return len(r.Keys) + size/bytesPerKey
}

// keysEnd returns when the keys of a release have expired, if they were last written at the given
// time.
func (r *Request) keysEnd(written clock.Mono) clock.Mono {
	return written.Add(min(r.TTL, clock.Forever) + time.Second)
}

// Handler learns what becomes of a request. The node holds no mutex when it calls these methods.
// They must not block.
type Handler interface {
	// Sending is called right before the request leaves, at now. If it returns false, the request
	// is dropped.
	Sending(now clock.Instant) bool
	// Answered is called exactly once for every submitted request.
	Answered(protocol.Answer)
}

// abandoned replaces the Handler of a request that was failed while it is still in flight.
type abandoned struct{}

func (abandoned) Sending(clock.Instant) bool { return false }
func (abandoned) Answered(protocol.Answer)   {}

func (r *Request) isAbandoned() bool { return r.Handler == abandoned{} }

// Round is implemented by a Handler that asks all nodes the same question.
type Round interface {
	// NeedsAnswer returns whether so many others have failed that there is no quorum without this
	// node.
	NeedsAnswer() bool
}

// Waiters is implemented by a Handler that knows the pool's waiting calls.
type Waiters interface {
	// HasLeft returns whether a place is the pool's own, and no call waits for the key under it any
	// more.
	HasLeft(place protocol.Place, key string) bool
}

// Events is told what an operator should know about a node. Its methods must neither block nor call
// the node.
type Events interface {
	NodeLost(name string, why error) // it does not answer any more, or now refuses our login
	// NodeBack says that the node answers again, or takes new connections again.
	NodeBack(name string)
	NoNewConnections(name string, why error)         // only its present connection works
	UndoPending(name string, pending int, why error) // it may hold tokens that nobody wants
	// NoMessages says that the node cannot tell waiting calls when it is their turn.
	NoMessages(name string, why error)
}

// Why a node did not grant.
const (
	reasonConnecting = reason.Text("no answer yet: still connecting")
	reasonResolving  = reasonConnecting + "; the DNS lookup is slow"
	reasonNeverSent  = reason.Text("not asked: the other nodes had already decided")
	reasonClock      = reason.Text("its clock differs from ours: no vote until that is settled")
	reasonMoved      = reason.Text("it failed over, or was a replica for a moment: no vote until that is checked")
	reasonOutdated   = reason.Text("its vote changed while the request was under way")
	reasonOwnKey     = reason.Text("it still has the key of an earlier attempt of this process, which is being released")
	reasonNoQueues   = reason.Text("PUBLISH or a command for its queues was refused")
)
