package lease

import (
	"testing"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

// followed returns a held lock, and the unsent round and the gate of its follower.
func (p *pool) followed(t *testing.T) (*Handle, *Round, *Gate) {
	h, a := p.lock(t, usual(), "+++")
	r, gate := a.Follow(t.Context(), &Spec{Settings: usual(), Names: a.Names}, "follower")
	return h, r, gate
}

func TestADismissedFollowerSendsNoFurtherRequest(t *testing.T) {
	p := newPool()
	h, r, _ := p.followed(t)
	require.True(t, r.Sending(0, p.Now()))
	require.NoError(t, h.BeginWork())
	h.EndWork(sec)
	require.False(t, r.Sending(1, p.Now()), "the keys of a lock delay get a whole TTL")
}

func TestOnlyAnUnlockPassesTheKeysOn(t *testing.T) {
	for name, c := range map[string]struct {
		end    func(*pool, *Handle)
		passes bool
	}{
		"Unlock":          {end: func(_ *pool, h *Handle) { unlock(h) }, passes: true},
		"the deadline":    {end: func(p *pool, h *Handle) { p.now = 29 * sec; h.Acquisition().CheckDeadline() }},
		"an end by force": {end: func(_ *pool, h *Handle) { h.Acquisition().End(errUnlocked) }},
	} {
		p := newPool()
		h, _, gate := p.followed(t)
		c.end(p, h)
		release, _ := h.Acquisition().Release()
		require.Equal(t, c.passes, release.Next.Passes(), name)
		require.Equal(t, !c.passes, gate.IsDismissed(), name)
	}
}

func TestAFollowersReleaseGoesWhereverKeysWerePassed(t *testing.T) {
	p := newPool()
	h, r, gate := p.followed(t)
	unlock(h)
	_, update := h.Acquisition().Release()
	update.Gate.Open()
	require.True(t, gate.Leave())
	r.Abandon()
	r.Take(true)
	release, _ := r.Acquisition.Release()
	require.Equal(t, "???", asked(release), "passed keys stay")
}

func TestKeysArePassedOnlyUntilTheFollowerHasEnded(t *testing.T) {
	p := newPool()
	h, r, _ := p.followed(t)
	unlock(h)
	pass, _ := h.Acquisition().Release()
	require.True(t, pass.Repeated().Next.Passes())
	r.Acquisition.End(errUnlocked)
	r.Acquisition.Release()
	require.Zero(t, pass.Repeated().Next, "keys are passed to a follower that has ended")
}

// The renewal's caller has yet to end the lock, so Unlock still sends the release of a held one.
func TestALossThatIsOnlySeenDismissesTheFollower(t *testing.T) {
	p := newPool()
	h, _, gate := p.followed(t)
	p.play(h.Acquisition().Renewal(ToKeep), "xxx")
	require.True(t, gate.IsDismissed(), "a lost lock can be passed on")
}

func TestAFollowerTakesNoLockAfterItsHoldersLossHasShown(t *testing.T) {
	p := newPool()
	h, r, _ := p.followed(t)
	p.play(r, "+++")
	unlock(h)
	release, _ := h.Acquisition().Release()
	for i := range 3 {
		p.answer(release, Reply{Node: i, Answer: protocol.Answer{Kind: protocol.Granted, Absent: true}})
	}
	failure, _ := r.Take(true)
	require.NotNil(t, failure, "the follower takes a lost lock")
}
