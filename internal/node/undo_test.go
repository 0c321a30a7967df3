package node

import (
	"fmt"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

func TestAReleaseIsFinalOnlyIfNothingCanBeAppliedAfterIt(t *testing.T) {
	for name, c := range map[string]struct {
		token  string
		answer protocol.Kind
		second int64
		want   bool
	}{
		"no doubt":                 {"other", protocol.Granted, 99, true},
		"refused":                  {"other", protocol.NoAnswer, 99, false},
		"before the latest second": {"t", protocol.Granted, 99, false},
		"in the latest second":     {"t", protocol.Granted, 100, false},
		"after it":                 {"t", protocol.Granted, 101, true},
	} {
		var u undoer
		u.list.doubt("t", 100)
		u.noteClock(clockReading{micros: c.second * 1e6})
		require.Equal(t, c.want, u.isFinal(c.token, c.answer), name)
	}
}

func TestAnUndoIsRepeatedUntilItRanAfterItsLatestSecond(t *testing.T) {
	const asked = clock.Mono(time.Second)
	for name, c := range map[string]struct {
		try    undoTry
		micros int64
		want   clock.Mono
	}{
		"after it":         {undoTry{released: true}, 101e6, clock.Never},
		"in it":            {undoTry{released: true}, 100.7e6, asked.Add(300 * ms)},
		"long before it":   {undoTry{released: true}, 90e6, asked.Add(undoRepeat)},
		"at no known time": {undoTry{released: true}, 0, asked.Add(undoRetry)},
		"refused":          {undoTry{refused: true}, 101e6, asked.Add(undoRetry)},
		"unanswered":       {undoTry{}, 101e6, asked.Add(undoRetry)},
	} {
		var u undoer
		u.list.doubt("t", 100)
		u.add(request(protocol.Release), 0, undoRetry)
		c.try.undo = u.take(asked, false)[0]
		u.noteClock(clockReading{c.micros, asked})
		u.settle([]undoTry{c.try}, c.micros/1e6, asked)
		require.Equal(t, c.want, u.due(), name)
	}
}

func TestTheUndoListIsBounded(t *testing.T) {
	var l undoList
	dropped := 0
	for i := range maxUndoList + 100 {
		dropped += l.add(&undo{token: fmt.Sprint(i), due: clock.Mono(i)})
		l.doubt(fmt.Sprint(i), int64(i))
	}
	require.Equal(t, 100, dropped)
	require.Equal(t, maxUndoList, l.len())
	require.Len(t, l.inDoubt, maxUndoList)
	require.Len(t, l.order, maxUndoList)
	l.settle(maxUndoList + 50)
	require.Len(t, l.inDoubt, 50)
}

func TestUndoEntriesOfOneTokenMerge(t *testing.T) {
	var l undoList
	l.doubt("t", 7)
	require.Zero(t, l.add(&undo{token: "t", expiry: 10}))
	require.Zero(t, l.add(&undo{token: "t", latest: 9, expiry: 5}))
	require.Equal(t, 1, l.len())
	u := l.take(0, 64)
	require.Len(t, u, 1)
	require.EqualValues(t, 9, u[0].latest)
	require.EqualValues(t, 10, u[0].expiry)
	l.retry(u[0], 3)
	require.Empty(t, l.take(2, 64), "not due yet")
	require.Empty(t, l.take(11, 64), "gone by itself")
	require.Zero(t, l.len())
}

func TestAReleaseStaysListedWhileAnAbandonedRequestCanCreateItsKeys(t *testing.T) {
	var u undoer
	r := &Request{Question: &protocol.Question{Token: "t", TTL: 500 * time.Millisecond, Timeout: 125 * time.Millisecond}}
	u.abandon(r, 0)
	u.add(r, 0, 0)
	u.list.dropExpired(clock.Mono(keepLate + r.TTL))
	require.Equal(t, 1, u.list.len(), "its own key would pass for a holder")
}

// The correction may be mistaken, and then the server still accepts the request.
func TestAReleaseStaysListedAfterOurClockWasPutForward(t *testing.T) {
	const ttl, jump = 500 * ms, time.Hour
	r := &Request{Question: &protocol.Question{Token: "t", TTL: ttl, Timeout: ttl / 4}, latest: 102}
	for name, fail := range map[string]func(*undoer){
		"abandoned": func(u *undoer) { u.abandon(r, 0) },
		"in doubt":  func(u *undoer) { u.doubt(r) },
	} {
		t.Run(name, func(t *testing.T) {
			var m mailbox
			m.noteClock(clockReading{micros: 100e6})
			fail(&m.undos)
			m.extendUndos(jump)
			m.undos.add(r, clock.Mono(jump), 0)
			require.Len(t, m.takeUndos(clock.Mono(jump+maxLateness+ttl)), 1)
		})
	}
}

func TestAFollowersReleaseIsNotFinalWhileKeysMayStillBePassedToIt(t *testing.T) {
	var u undoer
	pass, own := request(protocol.Unlock), request(protocol.Unlock)
	pass.Token, pass.Next = "holder", protocol.PassTo(&protocol.Heir{Token: own.Token}, pass.Keys, pass.Keys)
	u.add(pass, 0, 0)
	require.False(t, u.isFinal(own.Token, protocol.Granted), "a late pass would leave the key")

	u.add(own, 0, time.Millisecond)
	due := u.take(clock.Mono(time.Millisecond), false)
	u.settle([]undoTry{{undo: due[1], released: true}, {undo: due[0], released: true}}, 1, 0)
	require.Equal(t, 1, u.list.len(), "the pass may have come between the two")
	u.settle([]undoTry{{undo: u.take(clock.Mono(undoRetry), false)[0], released: true}}, 1, 0)
	require.Zero(t, u.list.len())
}

func TestAPassLeavesBeforeItsFollowersRenewal(t *testing.T) {
	pass := request(protocol.Unlock)
	pass.Next = protocol.PassTo(new(protocol.Heir), pass.Keys, pass.Keys)
	require.Equal(t, laneOf(request(protocol.Renew).Question), laneOf(pass.Question), "the renewal can overtake the pass")
	require.Equal(t, laneOf(request(protocol.Acquire).Question), laneOf(request(protocol.Follow).Question), "a follower can overtake its holder")
}
