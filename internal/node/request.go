package node

import (
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// Request is a Question on its way to one node.
type Request struct {
	*protocol.Question
	Handler Handler
	latest  int64 // last second of the node's clock at which it may be applied; 0 until it is first sent
	Resent  bool  // a first copy was cut off, and may still be applied
	unrun   bool  // the server lacked the script for the first copy, so that had no effect
}

// Handler learns what becomes of a request. The node holds no mutex when it calls these methods. They must not block.
type Handler interface {
	// Sending is called right before the request leaves, at now. If it returns false, the request is dropped.
	Sending(now clock.Instant) bool
	// Answered is called exactly once for every submitted request.
	Answered(protocol.Answer)
}

// Events is told what an operator should know about a node.
type Events interface {
	NodeLost(name string, why error)                 // it does not answer any more
	NodeBack(name string)                            // it answers again
	UndoPending(name string, pending int, why error) // it may hold tokens that nobody wants
	NoMessages(name string, why error)               // it cannot tell waiting calls when it is their turn
}
