package lease

import (
	"fmt"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/roster"
	"github.com/stretchr/testify/require"
)

// pool is three nodes, with a clock and lapses that a test sets.
type pool struct {
	now    time.Duration
	lapses []roster.Lapse
}

func newPool() *pool { return new(pool) }

func (p *pool) Now() clock.Instant               { return clock.At(p.now) }
func (p *pool) Mono() clock.Mono                 { return clock.Mono(p.now) }
func (*pool) Votes(int) bool                     { return true }
func (*pool) VotesApart(int) bool                { return true }
func (*pool) Abstention(int) protocol.Abstention { return protocol.Waiting }
func (p *pool) Lapses() []roster.Lapse           { return p.lapses }
func (*pool) Epoch() protocol.Epoch              { return 0 }
func (*pool) IsLate(int) bool                    { return false }
func (*pool) HasMoved(int, protocol.Epoch) bool  { return false }

type lostBy Reason

func (l lostBy) Error() string { return fmt.Sprint("lost for reason ", uint8(l)) }

type uncounted struct{}

func (uncounted) Add()  {}
func (uncounted) Done() {}

func usual() *Settings {
	return &Settings{Terms{TTL: 30 * time.Second, Validity: 29 * time.Second}, Policy{NodeTimeout: 250 * time.Millisecond}}
}

func (p *pool) acquire(s *Settings, owner string) *Round {
	env := &Env{N: 3, K: 2, NodeTimeout: usual().NodeTimeout, BaseTimeout: usual().NodeTimeout,
		Failover: 15 * time.Second, Clock: p, Wall: time.Now, Voters: p, Servers: p,
		Fences: new(fence.Proposer), Handles: uncounted{}, LossError: func(l *Loss) error { return lostBy(l.Reason) }}
	return Acquire(env, &Spec{Settings: s, Names: Names{"a", "a"}}, owner)
}

// play sends a round, and answers it with a character for each node.
func (p *pool) play(r *Round, nodes string) *Round {
	answers := map[rune]protocol.Answer{
		'+': {Kind: protocol.Granted, Fence: 1}, '-': {Kind: protocol.NoAnswer}, 'x': {Kind: protocol.Denied},
		'!': {Kind: protocol.Denied, Revoked: true}, 'r': {Kind: protocol.Refilled}, 'w': {Kind: protocol.NoVoteOurs},
	}
	for i, c := range nodes {
		r.Sending(i, p.Now())
		r.Answered(&Reply{Answer: answers[c], Node: i})
	}
	return r
}

func TestWhenALockIsLost(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		renewAt         time.Duration
		answers         string
		maxHold, lostAt time.Duration
		why             Reason
	}{
		"a majority renews it once":    {10 * s, "++-", 0, 39 * s, Silence},
		"a minority renews it":         {10 * s, "+--", 0, 29 * s, Silence},
		"a refill is no confirmation":  {10 * s, "+r-", 0, 29 * s, Silence},
		"a renewal comes too late":     {29 * s, "+++", 0, 29 * s, Silence},
		"waiting nodes bridge it":      {10 * s, "ww-", 0, 39 * s, Silence},
		"they need more than F for it": {14 * s, "ww-", 0, 29 * s, Silence},
		"a majority has lost the key":  {10 * s, "+rr", 0, 10 * s, Taken},
		"a majority denies it":         {10 * s, "xx-", 0, 10 * s, Taken},
		"an operator has revoked it":   {10 * s, "!!+", 0, 10 * s, Revoked},
		"it reaches WithMaxHold":       {10 * s, "+++", 35 * s, 35 * s, MaxHold},
	} {
		p, settings, h := newPool(), usual(), new(Handle)
		settings.MaxHold = c.maxHold
		r := p.play(p.acquire(settings, "token"), "+++")
		take(t, r)
		h.Open(r.Acquisition, 0)
		p.now = c.renewAt
		_, e := p.play(r.Acquisition.Renewal(ToKeep), c.answers).FinishRenewal(false)
		require.False(t, e.Release, "%s: its keys stay for the work", name)
		for ; p.now < time.Minute; p.now += s {
			if _, isHeld := r.Acquisition.CheckDeadline(); !isHeld {
				break
			}
		}
		require.Equal(t, c.lostAt, p.now, name)
		require.Equal(t, lostBy(c.why), h.State().Ended, name)
	}
}

func TestAVoidedGrantOfAnAcquireConfirmsNothing(t *testing.T) {
	p := newPool()
	p.now = 10 * time.Second
	a := p.acquire(usual(), "token")
	for i := range 3 {
		a.Sending(i, p.Now())
	}
	a.Answered(&Reply{Answer: protocol.Answer{Kind: protocol.Granted}, Node: 1})
	p.lapses = []roster.Lapse{{Node: 1, From: clock.At(9 * time.Second), Until: clock.Mono(p.now)}}
	a.Answered(&Reply{Answer: protocol.Answer{Kind: protocol.Granted}, Node: 0})
	a.Answered(&Reply{Answer: protocol.Answer{Kind: protocol.Granted}, Node: 2})
	take(t, a)
	new(Handle).Open(a.Acquisition, 0)

	p.now += time.Second
	require.Equal(t, Unknown, p.play(a.Acquisition.Renewal(ToKeep), "ww-").Verdict(), "the node bridges a lock that it never granted")
}

// To bridge, a successor relies on what the server of the lapse has confirmed.
func TestALapseSparesOnlyTheVoteOfASuccessor(t *testing.T) {
	const successor protocol.ServerID = 7
	for answer, want := range map[protocol.Kind]Verdict{protocol.Granted: Won, protocol.NoVoteOurs: Unknown} {
		p := newPool()
		a := p.play(p.acquire(usual(), "token"), "+++")
		take(t, a)
		new(Handle).Open(a.Acquisition, 0)

		p.now = 10 * time.Second
		r := a.Acquisition.Renewal(ToKeep)
		r.Sending(0, p.Now())
		r.Sending(1, p.Now())
		p.lapses = []roster.Lapse{{Node: 1, From: clock.At(9 * time.Second), Until: clock.Mono(p.now), Successor: successor}}
		r.Answered(&Reply{Answer: protocol.Answer{Kind: answer, Server: successor}, Node: 1})
		r.Answered(&Reply{Answer: protocol.Answer{Kind: protocol.Granted}, Node: 0})
		r.Answered(&Reply{Answer: protocol.Answer{Kind: protocol.NoAnswer}, Node: 2})
		require.Equal(t, want, r.Verdict(), "the verdict with a successor's answer")
	}
}

// Nodes 0 and 1 have restarted, and node 2 is away. With a short F, the pool finds a lapse on each
// as it reconnects, while a renewal has begun on the other.
func TestALapseVoidsOnlyTheRequestsThatLeftWithinIt(t *testing.T) {
	const s, ms = time.Second, time.Millisecond
	for name, c := range map[string]struct {
		// from and until are those of node 1's lapse. The round begins at 10 s, and node 1 is asked
		// 10 ms later.
		from, until time.Duration
		want        Verdict
	}{
		"it is over before the round":       {9 * s, 10*s - ms, Won},
		"it is over before the request":     {9 * s, 10*s + 5*ms, Won},
		"the request leaves within it":      {9 * s, 10*s + 15*ms, Unknown},
		"it begins after the round's start": {10*s + 5*ms, 10*s + 15*ms, Unknown},
	} {
		p := newPool()
		a := p.play(p.acquire(usual(), "token"), "+++")
		take(t, a)
		new(Handle).Open(a.Acquisition, 0)

		p.now = 10 * s
		r := a.Acquisition.Renewal(ToKeep)
		r.Sending(0, p.Now())
		p.now += 10 * ms
		r.Sending(1, p.Now())
		r.Answered(&Reply{Answer: protocol.Answer{Kind: protocol.NoVoteOurs}, Node: 1})

		p.now += 10 * ms
		p.lapses = []roster.Lapse{{Node: 1, From: clock.At(c.from), Until: clock.Mono(c.until)}}
		r.Answered(&Reply{Answer: protocol.Answer{Kind: protocol.NoVoteOurs}, Node: 0})
		r.Answered(&Reply{Answer: protocol.Answer{Kind: protocol.NoAnswer}, Node: 2})
		require.Equal(t, c.want, r.Verdict(), "the verdict, if %s", name)
		require.Equal(t, Won, p.play(a.Acquisition.Renewal(ToKeep), "ww-").Verdict(), "the node no longer bridges, if %s", name)
	}
}

func TestALateAnswerCountsAsLongAsItsRoundWaits(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		timeout, wait time.Duration
		timerFires    bool // it does not while the caller is frozen, say
		want          Verdict
	}{
		{250 * ms, longestBackstop - ms, true, Won}, // the pool's: nodes tell if they are silent
		{250 * ms, longestBackstop, true, Unknown},
		{100 * ms, 99 * ms, true, Won}, // that of a short TTL
		{100 * ms, 100 * ms, true, Unknown},
		{100 * ms, time.Second, false, Won},
	} {
		p, settings := newPool(), usual()
		settings.NodeTimeout = c.timeout
		r := p.acquire(settings, "token")
		for i := range 3 {
			require.True(t, r.Sending(i, p.Now()))
		}
		if p.now = c.wait; c.timerFires {
			r.Expire()
		}
		require.Equal(t, c.want, p.play(r, "++").Verdict())
		require.Equal(t, 2, r.Acquisition.proof.holding(r.start, p.Votes), "late or not, they hold it")
	}
}
