package lease

import (
	"testing"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

// unlockStep names what the effects of Unlock do with the keys.
func unlockStep(e Effects) string {
	switch {
	case e.Await != nil && e.Release:
		return "release"
	case e.Await != nil:
		return "await the first"
	case e.Send != nil:
		return "store the hold"
	}
	return "leave"
}

func TestWhatUnlockDoesWithTheKeys(t *testing.T) {
	share := func(_ *pool, h *Handle) { new(Handle).Share(h.Acquisition(), 0) }
	unlocked := func(_ *pool, h *Handle) { h.Unlock(errUnlocked) }
	expire := func(p *pool, h *Handle) { p.now = 29 * sec; h.Acquisition().CheckDeadline() }
	store := func(p *pool, h *Handle) { p.play(unlock(h).Send, "+++").FinishRenewal(false) }
	abandon := func(_ *pool, h *Handle) { h.Unlock(errUnlocked); h.Acquisition().End(errUnlocked) }
	for name, c := range map[string]struct {
		minHold time.Duration
		before  func(*pool, *Handle)
		step    string
		err     error
	}{
		"the last handle":             {step: "release"},
		"one of two handles":          {before: share, step: "leave"},
		"a second Unlock":             {before: unlocked, step: "await the first"},
		"after the deadline":          {before: expire, step: "leave", err: lostBy(Silence)},
		"within a minimum hold":       {minHold: 11 * sec, step: "store the hold"},
		"at the end of the hold":      {minHold: 10 * sec, step: "release"},
		"one of two within the hold":  {minHold: 11 * sec, before: share, step: "leave"},
		"again, the hold unconfirmed": {minHold: 11 * sec, before: unlocked, step: "store the hold"},
		"again, the hold stored":      {minHold: 11 * sec, before: store, step: "leave"},
		"again, the hold given up":    {minHold: 11 * sec, before: abandon, step: "leave", err: ErrHoldAbandoned},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPool()
			h, _ := p.lock(t, withMinHold(c.minHold, false), "+++")
			if p.now = 10 * sec; c.before != nil {
				c.before(p, h)
			}
			e, err := h.Unlock(errUnlocked)
			require.Equal(t, c.step, unlockStep(e))
			require.Equal(t, c.err, err)
		})
	}
}

func TestTheLastUnlockLeavesTheListOfHandlesEmpty(t *testing.T) {
	for name, c := range map[string]struct {
		order [3]int
	}{
		"oldest first": {[3]int{0, 1, 2}},
		"newest first": {[3]int{2, 1, 0}},
		"middle first": {[3]int{1, 0, 2}},
	} {
		t.Run(name, func(t *testing.T) {
			h, l := newPool().lock(t, usual(), "+++")
			handles := []*Handle{h, {}, {}}
			require.True(t, handles[1].Share(l, 0))
			require.True(t, handles[2].Nest(h, 0))
			for i, want := range []string{"leave", "leave", "release"} {
				require.Equal(t, want, unlockStep(unlock(handles[c.order[i]])))
			}
			require.Nil(t, l.handles)
			require.Zero(t, l.env.Held())
		})
	}
}

func TestASecondReleaseHasNoTicketAndChangesNoQueues(t *testing.T) {
	const place = protocol.Place("place")
	for name, c := range map[string]struct {
		answers string
		first   QueueUpdate
	}{
		"served at once":               {"+++", QueueUpdate{WasHeld: true}},
		"served, but queued on a node": {"++x", QueueUpdate{Action: protocol.Leave(place), AllNodes: true, WasHeld: true}},
		"still waiting":                {"+xx", QueueUpdate{Action: protocol.Join(place)}},
	} {
		t.Run(name, func(t *testing.T) {
			p, h := newPool(), new(Handle)
			r := p.acquire(usual(), "token")
			l := r.Acquisition
			l.bid.Place, r.Place = place, place
			if failure, _ := p.play(r, c.answers).Take(true); failure == nil {
				h.Open(l, 0)
				h.Unlock(errUnlocked)
			}
			_, update := l.Release()
			require.Equal(t, c.first, update)
			require.Zero(t, l.bid.Ticket)
			second, update := l.Release()
			require.Zero(t, update)
			require.Equal(t, protocol.Release, second.Op, "missing keys are no loss now")
		})
	}
}

func TestWhatComesOfARelease(t *testing.T) {
	answers := map[rune]protocol.Answer{
		'+': {Kind: protocol.Granted}, 'a': {Kind: protocol.Granted, Absent: true}, '-': {Kind: protocol.NoAnswer},
	}
	for name, c := range map[string]struct {
		acquire, asks string
		answers       string // a: the token was absent
		fails         bool
		lost          error
	}{
		"a majority confirms it":            {"+++", "???", "++-", false, nil},
		"a minority confirms it":            {"+++", "???", "+--", true, nil},
		"a minority lacks the token":        {"+++", "???", "a++", false, nil},
		"a majority lacks the token":        {"+++", "???", "a+a", false, lostBy(Taken)},
		"a silent node may have the keys":   {"++-", "???", "+--", true, nil},
		"a node that denied is free":        {"++x", "??.", "+-", false, nil},
		"a node that was not asked is free": {"++", "??.", "+-", false, nil},
		"a skipped node counts for a loss":  {"++x", "??.", "+a", false, lostBy(Taken)},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPool()
			h, l := p.lock(t, usual(), c.acquire)
			h.Unlock(errUnlocked)
			r, _ := l.Release()
			require.Equal(t, c.asks, asked(r))
			for i, a := range c.answers {
				p.answer(r, Reply{Node: i, Answer: answers[a]})
			}
			got := r.FinishRelease()
			require.Equal(t, c.lost, got.Lost)
			require.Equal(t, c.fails, got.Failure != nil)
			require.Equal(t, !c.fails, h.IsReleased())
		})
	}
}
