package lease

import (
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// Ballot is one node's part in one round. Nearly every answer is a grant, so only other answers are
// stored in full, which saves a third of a round's memory.
type Ballot struct {
	Skipped bool // the node is not asked
	Sent    bool // its request has left
	Cast    bool // its answer counts for the verdict
	late    bool // not cast: the answer came after the acquire failed, but may show a split vote

	Kind    protocol.Kind // this group describes the answer
	server  protocol.ServerID
	micros  int64
	refusal *protocol.Answer // read-only; nil for a grant

	sentAt clock.Instant // read before the request left for the first time
}

// ballots are indexed by node.
type ballots []Ballot

// Refusal returns the node's answer. It is empty if the node has granted, or has not answered.
func (b *Ballot) Refusal() protocol.Answer {
	if b.refusal == nil {
		return protocol.Answer{}
	}
	return *b.refusal
}

// setAnswer replaces the node's answer.
func (b *Ballot) setAnswer(v protocol.Answer) {
	b.Kind, b.server, b.micros, b.refusal = v.Kind, v.Server, v.Micros, nil
	if v.Kind != protocol.Granted {
		refusal := v // the address of v would put grants on the heap, too
		b.refusal = &refusal
	}
}
