package harness

import (
	"cmp"
	"context"
	"time"

	"github.com/redlock/redlock/integration/harness/judge"
	"github.com/redlock/redlock/redlocktest"
)

const pulseEvery = 20 * time.Millisecond

// takePulse records until ctx ends when the master of a node is slow to answer PING, for whatever
// reason: a fork, KEYS or a busy machine. Slow is half a node timeout, because a request may have
// arrived before the PING, and may need a second round trip.
func (w *World) takePulse(ctx context.Context, node int) {
	server := w.Nodes[node].Server()
	for last := w.History.Now(); Sleep(ctx, pulseEvery); {
		if server.IsDead() { // its fault says for how long the node is away
			server, last = cmp.Or(w.Nodes[node].Server(), server), w.History.Now()
			continue
		}
		_ = server.Client().Ping(ctx).Err() // an error is an answer, too
		now := w.History.Now()
		if now-last-pulseEvery > w.nodeTimeout()/2 {
			w.History.Add(redlocktest.Record{
				Kind: redlocktest.NodeEvent, Client: judge.Harness, Node: judge.NodeName(node), Text: judge.NodeSlow, Began: last, At: now,
			})
		}
		last = now
	}
}
