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
func (p *pool) lock(t *testing.T, s *Settings, nodes string) (*Handle, *Acquisition) {
	t.Helper()
	r, h := p.play(p.acquire(s, "token"), nodes), new(Handle)
	take(t, r)
	h.Open(r.Acquisition, 0)
	return h, r.Acquisition
}

// take requires that an acquire has won its lock.
func take(t *testing.T, r *Round) {
	t.Helper()
	failure, e := r.Take(true)
	require.Nil(t, failure)
	require.Zero(t, e)
}

// unlock returns the effects of Unlock.
func unlock(h *Handle) Effects {
	e, _ := h.Unlock(errUnlocked)
	return e
}

// answer sends one request of a round, and returns what its reply has counted as.
func (p *pool) answer(r *Round, v Reply) protocol.Kind {
	r.Sending(v.Node, p.Now())
	r.Answered(&v)
	return v.Kind
}

func (p *pool) deadline(l *Acquisition) time.Duration { return p.now + l.proof.remaining(p.Now()) }

// asked has a ? for each node that gets a request, and a dot for the others. It is empty for no
// round.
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
