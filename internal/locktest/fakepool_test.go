package locktest

import (
	"testing"

	"github.com/redlock/redlock/internal/testkit/fakepool"
)

// Peers are the fake servers of a test. Its methods inject a fault into each.
type Peers fakepool.Peers

func NewPeers(t *testing.T, n int) Peers { return fakepool.NewPeers(t, n) }

type Clock = fakepool.Clock

var (
	NewPeer       = fakepool.NewPeer
	ClientOptions = fakepool.ClientOptions
)
