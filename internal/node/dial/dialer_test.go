package dial

import (
	"testing"

	"github.com/redlock/redlock/internal/testkit/peer"
)

func newServer(t *testing.T) *peer.Faulty {
	p := peer.NewFaulty("10.0.0.1:6379")
	t.Cleanup(p.Stop)
	return p
}
