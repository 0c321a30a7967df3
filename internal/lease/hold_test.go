package lease

import (
	"testing"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

func TestKeysOutlastTheTTLOnlyAfterTheAcquire(t *testing.T) {
	for name, c := range map[string]struct {
		minHold            time.Duration
		once               bool
		longLease, renewal time.Duration
	}{
		"a minimum hold before Unlock": {100 * sec, false, 0, 30 * sec},
		"WithOnce":                     {100 * sec, true, 0, 90 * sec},
		"WithOnce near its end":        {15 * sec, true, 0, 30 * sec},
		"a long lease":                 {0, false, 100 * sec, 90 * sec},
	} {
		t.Run(name, func(t *testing.T) {
			p, s := newPool(), withMinHold(c.minHold, c.once)
			s.LongLease = c.longLease
			require.Equal(t, s.TTL, p.acquire(s, "token").TTL)
			_, l := p.lock(t, s, "+++")
			p.now = 10 * sec
			r := p.play(l.Renewal(ToKeep), "+++")
			require.Equal(t, c.renewal, r.TTL)
			require.Equal(t, protocol.Lengthen, r.Op)
			require.Equal(t, 39*sec, p.deadline(l), "the deadline goes by the TTL")
		})
	}
}

func TestAMajorityStoresTheRestOfAMinimumHold(t *testing.T) {
	for name, c := range map[string]struct {
		once              bool
		answers           string
		fails, mayWinNext bool
		lost              error
	}{
		"a majority":                    {answers: "++-"},
		"a minority":                    {answers: "+--", fails: true},
		"a refill counts next time":     {answers: "+r-", fails: true, mayWinNext: true},
		"a majority denies it":          {answers: "xx+", fails: true, lost: lostBy(Taken)},
		"WithOnce has stored it before": {once: true, answers: "---"},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPool()
			h, _ := p.lock(t, withMinHold(100*sec, c.once), "+++")
			p.now = 10 * sec
			r := unlock(h).Send
			require.Equal(t, protocol.Hold, r.Op)
			require.Equal(t, 90*sec, r.TTL)
			p.play(r, c.answers).FinishRenewal(false)
			require.Equal(t, c.fails, r.HoldFailure() != nil)
			require.Equal(t, c.mayWinNext, r.MayWinNext())
			_, lost := h.FinishHold(r, !c.fails, errUnlocked)
			require.Equal(t, c.lost, lost)
		})
	}
}

func TestWhenAMinimumHoldEnds(t *testing.T) {
	for name, c := range map[string]struct {
		answers string
		at      time.Duration
		ends    bool
	}{
		"not by silent nodes":               {"---", 99 * sec, false},
		"at its end":                        {"+++", 100 * sec, true},
		"not before Unlock has its verdict": {"+", 100 * sec, false},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPool()
			h, l := p.lock(t, withMinHold(100*sec, false), "+++")
			p.play(unlock(h).Send, c.answers)
			p.now = c.at
			e, isHeld := l.CheckDeadline()
			require.Equal(t, c.ends, e.Release)
			require.Equal(t, !c.ends, isHeld)
			require.NotEqual(t, ReportLost, e.Report)
		})
	}
}

func TestAHoldIsStoredEarlyOnlyIfTheKeysMayExpireWithinIt(t *testing.T) {
	for name, c := range map[string]struct {
		minHold, at time.Duration
		want        time.Duration // 0: no round
	}{
		"it outlasts the deadline":  {100 * sec, 10 * sec, 90 * sec},
		"never for less than a TTL": {35 * sec, 10 * sec, 30 * sec},
		"it ends at the deadline":   {29 * sec, 10 * sec, 0},
		"the deadline has passed":   {100 * sec, 29 * sec, 0},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPool()
			_, l := p.lock(t, withMinHold(c.minHold, false), "+++")
			p.now = c.at
			var got time.Duration
			if r := l.EarlyHold(); r != nil {
				got = r.TTL
			}
			require.Equal(t, c.want, got)
		})
	}
}

func TestAMinimumHoldSupersedesEarlierRenewals(t *testing.T) {
	p := newPool()
	h, l := p.lock(t, withMinHold(100*sec, false), "+++")
	r := p.play(l.Renewal(ToKeep), "++")
	h.Unlock(errUnlocked)
	require.False(t, r.Sending(2, p.Now()))
	result, _ := r.FinishRenewal(false)
	require.Equal(t, Superseded, result.Outcome)
}
