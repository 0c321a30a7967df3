package node

import (
	"testing"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

// A lock was acquired while node a had server 1.
func TestAReleaseFollowsItsServerToItsNextNode(t *testing.T) {
	var l *ledger
	var a, b *mailbox
	var acquired protocol.Epoch
	fails := func() { a.undoLater(request(protocol.Release)) }
	answered := func() { l.Owe(request(protocol.Release), acquired, l.Epoch()) }
	aStays, aLeaves, bTakes := func() { l.connected(a, 1) }, func() { l.connected(a, 2) }, func() { l.connected(b, 1) }
	for name, c := range map[string]struct {
		steps []func()
		a, b  int // entries of their undo lists
	}{
		"answered before the move":         {[]func(){answered, aLeaves, bTakes}, 0, 0},
		"answered while it has no node":    {[]func(){aLeaves, answered, bTakes}, 0, 1},
		"answered by its next node":        {[]func(){aLeaves, bTakes, answered}, 0, 0},
		"failed before a reconnect":        {[]func(){fails, aStays}, 1, 0},
		"failed before a takeover":         {[]func(){fails, bTakes}, 0, 1},
		"failed before a possible restart": {[]func(){fails, aLeaves, bTakes}, 1, 1},
	} {
		l, a, b = &ledger{clock: clock.New(), limit: accountsPerNode}, testMailbox(), testMailbox()
		l.connected(a, 1)
		acquired = l.Epoch()
		for _, step := range c.steps {
			step()
		}
		require.Equal(t, c.a, a.counts().UndoPending, name)
		require.Equal(t, c.b, b.counts().UndoPending, name)
	}
}
