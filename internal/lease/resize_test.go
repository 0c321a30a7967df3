package lease

import (
	"errors"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/roster"
	"github.com/stretchr/testify/require"
)

func resizeTo(t *testing.T, h *Handle, ttl time.Duration) *Round {
	t.Helper()
	e, err := h.Resize(func(*Terms, time.Duration) (Terms, error) { return Terms{TTL: ttl, Validity: ttl - sec}, nil })
	require.NoError(t, err)
	return e.Send
}

func TestADeadlineFallsAtOnceButRisesOnlyByAMajority(t *testing.T) {
	for name, c := range map[string]struct {
		ttl      time.Duration
		answers  string
		op       protocol.Op
		deadline time.Duration
	}{
		"longer, unanswered":               {60 * sec, "", protocol.Renew, 29 * sec},
		"longer, by a minority":            {60 * sec, "+--", protocol.Renew, 29 * sec},
		"longer, by a majority":            {60 * sec, "++-", protocol.Renew, 69 * sec},
		"shorter, unanswered":              {5 * sec, "", protocol.Shorten, 14 * sec},
		"shorter but later, by a minority": {25 * sec, "+--", protocol.Shorten, 29 * sec},
		"shorter but later, by a majority": {25 * sec, "++-", protocol.Shorten, 34 * sec},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPool()
			h, l := p.lock(t, usual(), "+++")
			p.now = 10 * sec
			require.Equal(t, c.op, p.play(resizeTo(t, h, c.ttl), c.answers).Op)
			require.Equal(t, c.deadline, p.deadline(l))
		})
	}
}

func TestARenewalFromBeforeAResizeProvesOnlyItsOwnTTL(t *testing.T) {
	p := newPool()
	h, l := p.lock(t, usual(), "+++")
	p.now = 10 * sec
	earlier := l.Renewal(ToKeep)
	resizeTo(t, h, 60*sec)
	p.play(earlier, "+++")
	require.Equal(t, 39*sec, p.deadline(l))
}

func TestANodeConfirmsNoLongerTTLWhileItMayApplyACut(t *testing.T) {
	granted, silent := protocol.Answer{Kind: protocol.Granted}, protocol.Answer{Kind: protocol.NoAnswer}
	for name, c := range map[string]struct {
		cut    *Reply // nil: under way
		second int64  // of the server's clock, at the later grant
		counts bool
	}{
		"answered":                         {&Reply{Answer: granted, LastSecond: 7}, 7, true},
		"under way":                        {nil, 8, false},
		"timed out":                        {&Reply{Answer: silent, LastSecond: 7}, 7, false},
		"timed out, and too old to apply":  {&Reply{Answer: silent, LastSecond: 7}, 8, true},
		"only its second copy is answered": {&Reply{Answer: granted, LastSecond: 7, Resent: true}, 7, false},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPool()
			h, _ := p.lock(t, usual(), "+++")
			if cut := resizeTo(t, h, 5*sec); c.cut != nil {
				p.answer(cut, *c.cut)
			}
			got := p.answer(resizeTo(t, h, 60*sec), Reply{Answer: protocol.Answer{Kind: protocol.Granted, Micros: c.second * 1e6}})
			require.Equal(t, c.counts, got == protocol.Granted)
		})
	}
}

func TestEachCutHasAHigherSerial(t *testing.T) {
	h, _ := newPool().lock(t, usual(), "+++")
	require.Less(t, resizeTo(t, h, 5*sec).Serial, resizeTo(t, h, 10*sec).Serial)
}

func TestARefusedResizeKeepsTheTerms(t *testing.T) {
	for name, c := range map[string]struct {
		at       time.Duration
		unlocked bool
		err      error
	}{
		"at the deadline":    {at: 29 * sec},
		"after Unlock":       {unlocked: true},
		"the caller refuses": {err: errors.New("too short")},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPool()
			h, l := p.lock(t, usual(), "+++")
			if p.now = c.at; c.unlocked {
				h.Unlock(errUnlocked)
			}
			e, err := h.Resize(func(*Terms, time.Duration) (Terms, error) { return Terms{TTL: time.Hour}, c.err })
			require.Zero(t, e)
			require.Equal(t, c.err, err)
			require.Equal(t, usual().Terms, *l.Terms())
		})
	}
}

// An instant that was dated back over a suspend is before another on the monotonic clock, and after
// it on the boot clock.
func TestASuspendDoesNotMisorderBackdatedConfirmations(t *testing.T) {
	beforeSuspend, now := clock.At(10*sec), clock.Instant{Mono: clock.Mono(11 * sec), Boot: 31 * sec}
	backdated := now.Earlier(5 * sec)
	for name, c := range map[string]struct {
		present   clock.Instant
		confirmed []clock.Instant
		left      time.Duration
	}{
		"the deadline does not fall":   {backdated, []clock.Instant{beforeSuspend, beforeSuspend, now}, 54 * sec},
		"a minority does not raise it": {clock.At(0), []clock.Instant{beforeSuspend, backdated, clock.At(0)}, 38 * sec},
		"a majority raises it":         {beforeSuspend, []clock.Instant{beforeSuspend, backdated, backdated}, 54 * sec},
	} {
		t.Run(name, func(t *testing.T) {
			p := proof{Terms: &Terms{TTL: 60 * sec, Validity: 59 * sec}, confirmedAt: c.present, grants: make([]grant, 3)}
			for i, at := range c.confirmed {
				p.grants[i].note(protocol.Granted, at)
			}
			p.moveDeadline(2, func() clock.Instant { return now })
			require.Equal(t, c.left, p.remaining(now))
		})
	}
	t.Run("a wall clock that stands in for the boot clock steps back", func(t *testing.T) {
		p := proof{Terms: &Terms{TTL: 60 * sec, Validity: 59 * sec}, grants: make([]grant, 3)}
		p.grants[0].note(protocol.Granted, beforeSuspend)
		p.grants[1].note(protocol.Granted, backdated)
		p.moveDeadline(2, func() clock.Instant { return now })
		require.Equal(t, 54*sec, p.remaining(clock.At(11*sec)))
	})
	t.Run("a grant gets no younger", func(t *testing.T) {
		p := proof{Terms: &Terms{TTL: 60 * sec}, long: &longKeys{resizing: &resizing{}}}
		require.Equal(t, 21*sec, clock.Elapsed(p.backdate(beforeSuspend, now, 55*sec), now))
	})
}

// A successor waits for a guard from the start of the lapse, and no TTL is longer.
func TestAResizeLetsNoGrantCountFromWithinALapse(t *testing.T) {
	for ttl, deadline := range map[time.Duration]time.Duration{31 * sec: 35 * sec, 35 * sec: 39 * sec, 60 * sec: 39 * sec} {
		p := newPool()
		h, l := p.lock(t, usual(), "+++")
		p.now = 10 * sec
		p.play(l.Renewal(ToKeep), "-+-")
		r := resizeTo(t, h, ttl)
		p.lapses = []roster.Lapse{{Node: 1, From: clock.At(5 * sec), Until: p.Mono()}}
		p.play(r, "+--")
		require.Equal(t, deadline, p.deadline(l), "with a TTL of %v", ttl)
	}
}

func TestALapseMakesNoBackdatedGrantYounger(t *testing.T) {
	p := newPool()
	_, l := p.lock(t, usual(), "+++")
	// This grant is dated back over a suspend.
	l.proof.grants[1].confirmedAt = clock.Instant{Mono: clock.Mono(2 * sec), Boot: 8 * sec}
	p.now, p.lapses = 10*sec, []roster.Lapse{{Node: 1, From: clock.At(5 * sec), Until: clock.Mono(10 * sec)}}
	p.play(l.Renewal(ToKeep), "+--")
	require.Equal(t, 31*sec, p.deadline(l))
}

// Node 2 was given the key again, and node 1 has lost it by the time of Unlock.
func TestAConfirmedResizeMakesUpForARefill(t *testing.T) {
	for _, ttl := range []time.Duration{5 * sec, 25 * sec, 60 * sec} {
		for answers, lost := range map[string]bool{"++-": false, "+--": true} {
			p := newPool()
			h, l := p.lock(t, usual(), "+++")
			p.now = 10 * sec
			p.play(l.Renewal(ToKeep), "--r")
			r := resizeTo(t, h, ttl)
			p.now += sec
			p.play(r, answers)

			h.Unlock(errUnlocked)
			release := newRound(unlocking, l, ttl)
			for i, absent := range []bool{false, true, false} {
				p.answer(release, Reply{Node: i, Answer: protocol.Answer{Kind: protocol.Granted, Absent: absent}})
			}
			require.Equal(t, lost, release.evidence().isLost(), "a TTL of %v, answered with %s", ttl, answers)
		}
	}
}
