package sim

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/testkit/peer"
)

// A rival has one permit of two, and the other is offered to the call's own pool.
func TestOnlyAnOfferAtTheEndOfAWaitExcusesAFreePermit(t *testing.T) {
	const end, late = time.Second, 900 * time.Millisecond
	for name, c := range map[string]struct {
		method         method
		began, offered time.Duration
		excused        bool
	}{
		"at the end of a wait":      {byLock, 0, late, true},
		"in the middle of a wait":   {byLock, 0, end / 2, false},
		"when a short wait begins":  {byLock, late, late, false},
		"a call that does not wait": {byTry, 0, late, false},
	} {
		refused := claim{call: call{method: c.method, permits: 2}, began: c.began, wanted: []string{"taken", "free"},
			theirs: map[string]bool{"taken": true}, offered: map[string]time.Duration{"free": c.offered}}
		assert.Equal(t, c.excused, refused.wasBlocked(end), name)

		refused.theirs, refused.offered["taken"] = nil, c.offered
		assert.False(t, refused.wasBlocked(end), "%s, without a rival", name)
	}
}

func TestAReaderExcusesItsKeyForOneMoreMillisecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const reader = protocol.ReaderMark + "token"
		n, s, end := &node{}, peer.NewServer(), time.Now().Add(time.Second)
		key := n.keyspace().Lock("report")
		s.Keys[key] = peer.Value{S: protocol.SharedValue, Expires: end.Add(time.Second)}
		s.Keys[protocol.ReadersPart+key] = peer.Value{Set: []peer.Member{{Name: reader, Score: end.UnixMilli()}}}

		time.Sleep(time.Until(end) + time.Millisecond)
		assert.Equal(t, []string{reader}, n.occupants(s, "report").tokens)
		time.Sleep(time.Millisecond)
		assert.Empty(t, n.occupants(s, "report").tokens)
	})
}
