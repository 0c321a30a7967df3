package lease

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock/internal/agenda"
	"github.com/redlock/redlock/internal/clock"
	"github.com/stretchr/testify/require"
)

func TestTheFirstLookSendsOnlyIfANodeLacksTheLock(t *testing.T) {
	for name, c := range map[string]struct {
		fixed        bool
		answers      string
		early, slack time.Duration
		renews       bool
		asks         string
	}{
		"all have it":             {answers: "+++"},
		"one lacks it":            {answers: "++-", renews: true, asks: "???"},
		"one lacks a fixed lease": {fixed: true, answers: "++-", asks: "..?"},
		"before the node timeout": {answers: "++-", early: 1},
		"within the slack":        {answers: "++-", early: 1, slack: 1, renews: true, asks: "???"},
	} {
		t.Run(name, func(t *testing.T) {
			p, s := newPool(), usual()
			s.Fixed = c.fixed
			_, l := p.lock(t, s, c.answers)
			p.now = s.NodeTimeout - c.early
			r := l.Attend(p.Now(), c.slack).Send
			require.Equal(t, c.renews, r != nil && r.Scheduled)
			require.Equal(t, c.asks, asked(r))
		})
	}
}

func TestWhenTheWatchdogIsDueNext(t *testing.T) {
	const ms = time.Millisecond
	renew := func(answers string) func(*pool, *Acquisition) {
		return func(p *pool, l *Acquisition) {
			p.now = 10 * sec
			if r := l.Attend(p.Now(), 0).Send; p.play(r, answers).Verdict() != Undecided {
				p.now = 12 * sec
				r.FinishRenewal(false)
			}
		}
	}
	for name, c := range map[string]struct {
		fixed    bool
		grace    time.Duration
		then     func(*pool, *Acquisition)
		from, to time.Duration
	}{
		"a third of the TTL after the acquire": {from: 8750 * ms, to: 10 * sec},
		"a third after the start of a renewal": {then: renew("+++"), from: 18750 * ms, to: 20 * sec},
		"soon after a renewal has failed":      {then: renew("+--"), from: 12500 * ms, to: 13 * sec},
		"soon after a caller's has failed":     {then: func(_ *pool, l *Acquisition) { l.PlanRetry() }, from: 1500 * ms, to: 2 * sec},
		"at the timeout of one under way":      {then: renew(""), from: 10250 * ms, to: 10250 * ms},
		"at the deadline of a fixed lease":     {fixed: true, from: 29 * sec, to: 29 * sec},
		"at its grace":                         {fixed: true, grace: 5 * sec, from: 24 * sec, to: 24 * sec},
	} {
		t.Run(name, func(t *testing.T) {
			for range 100 { // the times have a random part
				p, s := newPool(), usual()
				s.Fixed, s.Grace = c.fixed, c.grace
				_, l := p.lock(t, s, "+++")
				p.now = sec
				l.Attend(p.Now(), 0)
				if c.then != nil {
					c.then(p, l)
				}
				due := time.Duration(l.NextDue().At)
				require.GreaterOrEqual(t, due, c.from)
				require.LessOrEqual(t, due, c.to)
			}
		})
	}
}

func TestAnOnlyNodeIsRenewedSoonerWhereThatHelps(t *testing.T) {
	for name, c := range map[string]struct {
		others         int64
		failover, want time.Duration
		inHold         bool
	}{
		"a few locks":           {failover: 15 * sec, want: 3 * sec},
		"100 000 locks":         {others: 99_999, failover: 15 * sec, want: 5 * sec},
		"a million locks":       {others: 999_999, failover: 15 * sec, want: 10 * sec},
		"a TTL below F":         {failover: 30 * sec, want: 10 * sec},
		"within a minimum hold": {failover: 15 * sec, inHold: true, want: 10 * sec},
	} {
		t.Run(name, func(t *testing.T) {
			h, l := newPool().lock(t, withMinHold(time.Hour, false), "+++")
			l.env.OnlyBridges, l.env.Failover = true, c.failover
			l.env.held.Add(c.others)
			if c.inHold {
				unlock(h)
			}
			require.Equal(t, c.want, l.proof.renewalInterval(l.env))
		})
	}
}

func TestTheWatchdogHasOneRenewalUnderWayAtMost(t *testing.T) {
	p := newPool()
	_, l := p.lock(t, usual(), "++-")
	first := l.Attend(clock.At(sec), 0).Send
	for i := range 3 {
		first.Sending(i, p.Now())
	}
	require.Zero(t, l.Attend(clock.At(20*sec), 0))
	p.now = longestBackstop
	require.Equal(t, Effects{Decided: first}, l.Attend(p.Now(), 0), "it gives up on the answers")
}

func TestAShorterTTLAdvancesTheNextRenewal(t *testing.T) {
	p := newPool()
	h, l := p.lock(t, usual(), "+++")
	p.now = sec
	l.Attend(p.Now(), 0)
	resizeTo(t, h, 6*sec)
	require.Equal(t, clock.Mono(3*sec), l.NextDue().At)
}

// Two goroutines may schedule a lock at once, and reach the agenda in either order.
func TestAnOutdatedDueTimeDoesNotReplaceANewerOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, locks := newPool(), agenda.New[*Acquisition](clock.New())
		h, l := p.lock(t, usual(), "+++")
		locks.Add(l)
		p.now = sec
		l.Attend(p.Now(), 0)
		outdated := l.NextDue()
		resizeTo(t, h, 6*sec)
		locks.Set(l, l.NextDue())
		locks.Set(l, outdated)

		time.Sleep(3 * sec)
		due, _ := locks.TakeDue(nil)
		require.Len(t, due, 1, "the lock is not due at its newer time")
	})
}
