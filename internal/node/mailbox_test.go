package node

import (
	"slices"
	"testing"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/stretchr/testify/require"
)

const errDown = reason.Text("down")

func request(o protocol.Op) *Request { return &Request{Question: question(o, "k", "t")} }

// testMailbox returns a mailbox that no throttle holds back.
func testMailbox() *mailbox {
	return newMailbox("a", clock.New(), nobody{}, make(wakeup, 1), &throttle{need: 1, votes: func(int) bool { return false }})
}

func TestAMailboxThatRefusesRequestsKeepsTheReleases(t *testing.T) {
	down := func(m *mailbox) { m.markDown(errDown, false) }
	for name, c := range map[string]struct {
		prepare       func(*mailbox)
		why           error
		queued, undos int
	}{
		"up":                   {func(*mailbox) {}, nil, 2, 0},
		"down":                 {down, errDown, 0, 1},
		"down, and connecting": {func(m *mailbox) { down(m); m.markDown(reasonConnecting, true) }, errDown, 0, 1},
		"up again":             {func(m *mailbox) { down(m); m.markUp() }, nil, 2, 0},
		"down, and closing":    {func(m *mailbox) { down(m); m.close(0) }, reason.Closed, 0, 1},
	} {
		m := testMailbox()
		c.prepare(m)
		require.Equal(t, c.why, m.submit(request(protocol.Acquire)), name)
		require.Equal(t, c.why, m.submit(request(protocol.Release)), name)
		require.Equal(t, c.queued, m.counts().Queued, name)
		require.Equal(t, c.undos, m.counts().UndoPending, name)
	}
}

func TestABatchIsFilledByPriorityWithinTheRoom(t *testing.T) {
	const limit = 8
	byPriority := []protocol.Op{protocol.Renew, protocol.Release, protocol.Acquire}
	for name, c := range map[string]struct{ full, room, taken, backlog int }{
		"room for all":            {8, 8, 3, 0},
		"a full batch":            {2, 8, 2, 0},
		"no room for the acquire": {8, 2, 2, 1},
		"only the renewals' room": {8, 0, 1, 1},
		"not even that":           {8, -limit, 0, 1},
	} {
		m, b := testMailbox(), new(batch)
		for _, o := range slices.Backward(byPriority) {
			require.NoError(t, m.submit(request(o)))
		}
		m.fill(b, c.full, c.room, limit)
		require.Len(t, b.requests, c.taken, name)
		for i, r := range b.requests {
			require.Equal(t, byPriority[i], r.Op, name)
		}
		require.EqualValues(t, c.backlog, m.backlog.size.Load(), name)
	}
}

func TestAReadingOfTheClockMakesOnlyTheReleasesOfLaterBatchesFinal(t *testing.T) {
	released, past := []answer{{protocol.Answer{Kind: protocol.Granted}, request(protocol.Release)}}, clockReading{micros: 101e6}
	for before, undos := range map[clockReading]int{{}: 1, past: 0} {
		m, acquire := testMailbox(), request(protocol.Acquire)
		acquire.latest = 100
		m.noteDoubt(acquire, true)
		m.settleAnswers(nil, before)
		m.settleAnswers(released, past)
		require.Equal(t, undos, m.counts().UndoPending, before)
	}
}
