package lease

import (
	"reflect"
	"testing"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

func answerWith(g *grant, answer protocol.Kind, resent bool) {
	g.noteReturned(answer, resent)
	g.note(answer, clock.Instant{})
}

func TestANodeInDoubtIsReleasedEvenAfterItDenied(t *testing.T) {
	for _, c := range []struct {
		answers         []protocol.Kind
		resent, release bool
	}{
		{answers: []protocol.Kind{protocol.Denied}},
		{answers: []protocol.Kind{protocol.NoAnswer, protocol.Denied}, release: true},
		{answers: []protocol.Kind{protocol.Denied}, resent: true, release: true},
		{answers: []protocol.Kind{protocol.Granted, protocol.Denied}, release: true},
	} {
		var g grant
		for _, answer := range c.answers {
			g.noteSent()
			answerWith(&g, answer, c.resent)
		}
		require.Equal(t, c.release, g.mayHold(), "%+v", c)
	}
}

func TestADenialDoesNotRuleOutWhatIsStillUnderWay(t *testing.T) {
	var g grant
	// Two renewals leave; the first finds a rival, the second finds the key gone and sets it.
	g.noteSent()
	g.noteSent()
	answerWith(&g, protocol.Denied, false)
	require.True(t, g.mayHold())
	answerWith(&g, protocol.Refilled, false)
	require.True(t, g.mayHold())
}

func TestAnOlderGrantDoesNotHideANewerOne(t *testing.T) {
	var g grant
	g.note(protocol.Granted, clock.At(50))
	g.note(protocol.Granted, clock.At(20))
	require.Equal(t, clock.At(50), g.confirmedAt)
}

// Both sizes fill a size class of the allocator, so one more byte costs each held lock dozens.
func TestAHeldLockKeepsItsSize(t *testing.T) {
	require.LessOrEqual(t, reflect.TypeFor[grant]().Size(), uintptr(32))
	require.LessOrEqual(t, reflect.TypeFor[Acquisition]().Size(), uintptr(256))
}
