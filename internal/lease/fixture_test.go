package lease

import (
	"errors"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

const sec = time.Second

var errUnlocked = errors.New("unlocked")

// lock returns the first handle of a lease that is won with these answers.
func (p *pool) lock(t *testing.T, s *Settings, nodes string) (*Handle, *Lease) {
	t.Helper()
	r, h := p.play(p.acquire(s, "token"), nodes), new(Handle)
	require.Nil(t, r.Take(true))
	h.Open(r.Lease, 0)
	return h, r.Lease
}

// answer sends one request of a round, and returns what its reply has counted as.
func (p *pool) answer(r *Round, v Reply) protocol.Kind {
	r.Sending(v.Node, p.Now())
	r.Answered(&v)
	return v.Kind
}

func (p *pool) deadline(l *Lease) time.Duration { return p.now + l.proof.remaining(p.Now()) }

// asked has a ? for each node that gets a request, and a dot for the others. It is empty for no round.
func asked(r *Round) (nodes string) {
	for i := 0; r != nil && i < len(r.votes); i++ {
		nodes += map[bool]string{true: "?", false: "."}[r.Asks(i)]
	}
	return nodes
}

func withMinHold(d time.Duration, once bool) *Settings {
	s := usual()
	s.MinHold, s.Once = d, once
	return s
}
