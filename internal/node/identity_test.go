package node

import (
	"testing"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

// Node a has server 1, and node b was refused it.
func TestOneNodeAtATimeSpeaksForAServer(t *testing.T) {
	const none = protocol.UnknownServer
	for name, c := range map[string]struct {
		then              func(a, b *identity)
		a, b              protocol.ServerID
		conflict, revived bool
	}{
		"a reconnects":    {func(a, _ *identity) { _ = a.claim(1) }, 1, none, true, false},
		"a goes down":     {func(a, _ *identity) { a.resign() }, none, 1, false, true},
		"a moves":         {func(a, _ *identity) { _ = a.claim(2) }, 2, 1, false, true},
		"b moves":         {func(_, b *identity) { _ = b.claim(2) }, 1, 2, false, false},
		"b is closing":    {func(a, b *identity) { b.box.close(0); a.resign() }, none, none, false, false},
		"the server dies": {func(a, b *identity) { a.resign(); b.resign() }, none, none, false, true},
	} {
		ids := identities{expect: func(node int) { require.Equal(t, 1, node, name) }}
		a, b := ids.add("a", testMailbox()), ids.add("b", testMailbox())
		require.NoError(t, a.claim(1))
		require.Equal(t, sameServerAs("a"), b.claim(1))
		b.box.markDown(errDown, false)

		c.then(a, b)
		require.Equal(t, c.a, a.server(), name)
		require.Equal(t, c.b, b.server(), name)
		require.Equal(t, c.conflict, a.conflict() != nil, name)
		require.Equal(t, c.revived, b.box.isUp(), name)
	}
}
