package waiting

import (
	"context"
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

func TestOnlyTheFirstOfALineAsks(t *testing.T) {
	inPool(t, 0, func(t *testing.T, p *pool) {
		a := p.queued("a", false)
		b, c := p.enter("b", false, "a"), p.enter("c", false, "a")
		p.quiet(30 * time.Second)
		p.offer("@them", 0, 1, 2)
		p.next("a asks")
		a.won()
		p.quiet(10 * time.Millisecond)
		p.unlock(a.place)
		p.next("release >@us")
		p.next("b asks")
		b.won()
		p.unlock(b.place)
		p.next("release >@us")
		p.next("c asks")
		c.won()
	})
}

func TestACallAsksAtOnceWithKOffersAndElseAfterAWhileThatDoubles(t *testing.T) {
	inPool(t, 0, func(t *testing.T, p *pool) {
		a := p.queued("a", false)
		for _, wait := range []time.Duration{20, 40, 80, 160, 320, 640, 1280, 2560} {
			p.offer("@them", 0, 1, 0)
			require.Equal(t, wait*time.Millisecond, p.next("a asks"))
			a.held()
		}
		p.offer("@them", 0, 1, 2)
		require.Zero(t, p.next("a asks"))
		a.held()
		p.offer("@them", 4)
		require.Equal(t, firstOfferWait, p.next("a asks"), "it begins anew")
		a.held()
	})
}

func TestARoundThatBeganAsTheCallsCtxEndedIsStillItsOwn(t *testing.T) {
	for range 20 { // whether the ctx or the round wakes it is by chance
		inPool(t, 0, func(t *testing.T, p *pool) {
			a := p.queued("a", false)
			p.offer("@them", 0, 1, 2)
			a.cancel()
			p.next("a asks")
			require.NoError(t, <-a.turn, "the nodes may have granted it: nobody else would give that back")
			a.Refused(Refusal{Held: true})
			a.wait()
			require.ErrorIs(t, <-a.turn, context.Canceled)
		})
	}
}

func TestTheNextCallAsksWhenTheRoundOfTheFirstIsCutShort(t *testing.T) {
	inPool(t, 0, func(t *testing.T, p *pool) {
		a := p.enter("a", false, "a")
		p.next("a asks")
		p.enter("b", false, "a")
		require.NoError(t, <-a.turn)
		a.Leave()
		require.Zero(t, p.next("b asks"), "the nodes may have no place of this process")
	})
}

func TestALockGoesFromCallToCallUntilItsProcessHasHadItsTurn(t *testing.T) {
	for name, test := range map[string]struct {
		hold  time.Duration
		locks int // in a row
	}{
		"so often":    {time.Millisecond, streakLocks},
		"for so long": {streakTime / 4, 4},
	} {
		t.Run(name, func(t *testing.T) {
			inPool(t, 0, func(t *testing.T, p *pool) {
				var calls []*caller
				for i := range test.locks + 1 {
					if i == 0 {
						calls = append(calls, p.queued("a call", false))
					} else {
						calls = append(calls, p.enter("a call", false, "a"))
					}
				}
				p.offer("@them", 0, 1, 2)
				for _, c := range calls[:test.locks] {
					p.next("a call asks")
					require.Equal(t, calls[0].place, c.place)
					c.won()
					time.Sleep(test.hold)
					if c != calls[test.locks-1] {
						p.unlock(c.place)
						p.next("release >@us")
					}
				}
				last := calls[test.locks]
				p.unlock(calls[0].place)
				p.next("release +@us")
				require.Greater(t, last.place, calls[0].place, "behind all that have come meanwhile")
				require.Equal(t, pollEvery, p.next("a call asks"), "the releases may have been lost, and its place with them")
				last.held()
				p.quiet(30 * time.Second)
			})
		})
	}
}

func TestWhatReleasesSay(t *testing.T) {
	for name, test := range map[string]struct {
		line  func(p *pool)
		place protocol.Place // of the lock that ends
		want  string
	}{
		"nobody waits":              {func(*pool) {}, "1797564678123456@us", "-@us"},
		"nobody waits, by TryLock":  {func(*pool) {}, "", "nothing"},
		"the next one asks already": {func(p *pool) { p.enter("b", false, "a"); p.next("b asks") }, "", "nothing"},
		"the next one sleeps":       {func(p *pool) { p.queued("b", false) }, "", ">@us"},
		"it comes later than others": {func(p *pool) {
			b := p.queued("b", true)
			time.Sleep(time.Millisecond)
			p.enter("c", true, "a")
			p.offer("@them", 0, 1, 2)
			p.next("b asks")
			b.won()
		}, "", "+@us"},
		"it comes later, but there are no others": {func(p *pool) {
			b := p.queued("b", true)
			time.Sleep(time.Millisecond)
			p.enter("c", true, "a")
			p.offer(p.name, 0, 1, 2)
			p.next("b asks")
			b.won()
		}, "", ">@us"},
		"it has to pause": {func(p *pool) {
			b := p.enter("b", false, "a")
			p.next("b asks")
			b.refused(Refusal{Pause: time.Hour})
		}, "", "+@us"},
	} {
		t.Run(name, func(t *testing.T) {
			inPool(t, 0, func(t *testing.T, p *pool) {
				test.line(p)
				p.unlock(test.place)
				p.next("release " + test.want)
			})
		})
	}
}

func TestNobodyKeepsAPlaceOrAnOfferThatNobodyWants(t *testing.T) {
	inPool(t, 0, func(t *testing.T, p *pool) {
		a, b := p.queued("a", false), p.enter("b", false, "a")
		b.giveUp()
		p.quiet(time.Second)
		a.giveUp()
		for i := range n {
			p.next(fmt.Sprintf("node %d: pass on a -@us", i))
		}
		p.offer("@them", 3)
		p.next("node 3: pass on a -@us")
		p.offered(4, protocol.WakeUp{To: p.name.Call(7), From: "@them", Key: "c"})
		p.next("node 4: pass on c -@us/7")
	})
}

// All calls of a process share a name in the queues. Whoever takes it out must not take it from one
// that has just asked.
func TestACallThatComesAsTheLastOneGoesStaysInTheQueues(t *testing.T) {
	for name, test := range map[string]struct {
		last func(p *pool)
		want string
	}{
		"unlocks":          {func(p *pool) { p.unlock("1797564678123456@us") }, "release -@us"},
		"declines":         {func(p *pool) { p.offer("@them", 0) }, "node 0: pass on a -@us"},
		"gives up waiting": {func(p *pool) { p.queued("a", false).giveUp() }, "node 0: pass on a -@us"},
	} {
		t.Run(name, func(t *testing.T) {
			inPool(t, 0, func(t *testing.T, p *pool) {
				b := &caller{p: p, name: "b"}
				p.meanwhile = func() {
					go func() { p.Enter(&b.Call, b, Want{Keys: []string{"a"}}); _ = b.awaitTurn(t.Context()) }()
					for range 1000 {
						runtime.Gosched() // a wait for a mutex is none that synctest sees
					}
				}
				test.last(p)
				p.next(test.want)
			})
		})
	}
}

func TestACallWhosePlaceIsAGuessPausesToo(t *testing.T) {
	inPool(t, 0, func(t *testing.T, p *pool) {
		p.micros = 0
		a := p.enter("a", false, "a")
		p.next("a asks")
		time.Sleep(time.Millisecond)
		a.held()
		p.next("a asks") // as it is subscribed
		time.Sleep(time.Millisecond)
		a.held()
		p.quiet(time.Millisecond)
		p.mu.Lock()
		p.micros = 1e15
		p.mu.Unlock()
		p.offer("@them", 0)
		require.Zero(t, p.next("a asks"), "now it has its right place")
		require.Equal(t, protocol.NewPlace(1e15, p.name), a.place)
	})
}

func TestMessagesThatCameDuringARoundCountAfterIt(t *testing.T) {
	inPool(t, 0, func(t *testing.T, p *pool) {
		a := p.queued("a", false)
		p.offer("@them", 0, 1, 2)
		p.next("a asks")
		p.offer("@them", 0, 1, 2)
		a.held()
		require.Zero(t, p.next("a asks"), "a message may overtake an answer")
		p.offer("@them", 0)
		a.held()
		require.Equal(t, firstOfferWait, p.next("a asks"))
		a.held()
		p.quiet(30 * time.Second)
	})
}

func TestOnlySoManyMayWaitForAKey(t *testing.T) {
	inPool(t, 2, func(t *testing.T, p *pool) {
		a := p.queued("a", false)
		b := p.enter("b", false, "b", "a")
		p.next("b asks")
		var c Call
		require.Equal(t, 0, p.Enter(&c, nil, Want{Keys: []string{"a"}}))
		require.Equal(t, 1, p.Enter(&c, nil, Want{Keys: []string{"b", "a"}}))
		require.Equal(t, -1, p.Enter(&c, nil, Want{Keys: []string{"b"}}), "the one before has taken no room")
		c.Leave()
		b.won()
		p.enter("d", false, "a")
		a.giveUp()
		p.enter("e", false, "a")
		require.Equal(t, 0, p.Enter(&c, nil, Want{Keys: []string{"a"}}))
	})
}

func TestStopEndsWaitingAndNewCalls(t *testing.T) {
	inPool(t, 0, func(t *testing.T, p *pool) { // and a goroutine that is left fails it
		a, b := p.queued("a", false), p.enter("b", false, "a")
		p.Close()
		for _, c := range []*caller{a, b} {
			require.ErrorIs(t, <-c.turn, ErrClosed)
			c.Leave()
		}
		c := &caller{p: p}
		p.Enter(&c.Call, c, Want{Keys: []string{"a"}, Stop: p.ctx.Done()})
		require.ErrorIs(t, c.awaitTurn(t.Context()), ErrClosed)
		c.Leave()
	})
}

// Passing it on would read whatever key it names, and delete that if its value ends with the name.
func TestAMessageForNoWaiterOfOursIsIgnored(t *testing.T) {
	inPool(t, 0, func(_ *testing.T, p *pool) {
		for _, text := range []string{"", "?", "back at noon", "@them @them a"} {
			p.offered(0, protocol.ParseWakeUp(text))
		}
		p.quiet(time.Second)
	})
}

func TestAPlaceIsWithdrawnOnlyIfNoCallWaitsUnderItsName(t *testing.T) {
	inPool(t, 0, func(t *testing.T, p *pool) {
		c := p.queued("first", true)
		p.Withdraw(2, []string{"a"}, c.places[0])
		p.quiet(0)
		p.Withdraw(2, []string{"b"}, c.places[0])
		p.next("node 2: pass on b -@us")
		c.giveUp()
	})
}

// Nodes name different keys in their denials, so the call may stand in the queue of "a" on some of
// them while it waits for "b".
func TestACallForSeveralKeysPassesOnAKeyThatItDoesNotWaitFor(t *testing.T) {
	inPool(t, 0, func(t *testing.T, p *pool) {
		c := p.enter("both", false, "a", "b")
		for range 2 { // once more when it has subscribed
			p.next("both asks")
			c.refused(Refusal{Held: true, Key: 1, Pause: time.Hour})
		}
		p.offered(2, protocol.WakeUp{To: c.places[0].Waiter(), Key: "a"})
		require.Zero(t, p.next("node 2: pass on a -@us/1"))
		require.Equal(t, firstOfferWait, p.next("both asks"), "the offer may still mean that its turn has come")
		c.won()
	})
}

func TestAnOutvotedCallBacksOffFromTheOffersOfItsOwnReleases(t *testing.T) {
	inPool(t, 0, func(t *testing.T, p *pool) {
		c := p.queued("c", false)
		p.offer("@other", 0, 1, 2)
		p.next("c asks")
		for _, pause := range []time.Duration{firstOfferWait, 2 * firstOfferWait, 4 * firstOfferWait} {
			c.refused(Refusal{Held: true, Outvoted: true, Pause: time.Hour})
			p.offer(p.name, 0, 1, 2)
			require.Equal(t, pause, p.next("c asks"))
		}
		c.refused(Refusal{Held: true, Outvoted: true, Pause: time.Hour})
		p.offer(p.name, 0, 1, 2)
		p.offer("@other", 3)
		require.Zero(t, p.next("c asks"))
		c.won()
	})
}

// Node 0 is free, and offers the key after each round. The key that node 1 offers is kept from
// others until the call asks.
func TestACallThatHasBackedOffSoonAnswersTheOfferOfAnotherNode(t *testing.T) {
	inPool(t, 0, func(t *testing.T, p *pool) {
		c := p.queued("c", false)
		for _, pause := range []time.Duration{firstOfferWait, 2 * firstOfferWait, 4 * firstOfferWait} {
			p.offer("@other", 0)
			require.Equal(t, pause, p.next("c asks"))
			c.refused(Refusal{Held: true, Outvoted: true, Pause: time.Hour})
		}
		p.offer("@other", 0, 1)
		require.Equal(t, firstOfferWait, p.next("c asks"))
		c.won()
	})
}

// Its rounds meet the failing rounds of rivals, now on this key and now on that one, and spoil them
// in turn.
func TestACallWhoseObstacleChangesDoesNotAskAtOnceForTheOffersOfItsOwnReleases(t *testing.T) {
	inPool(t, 0, func(t *testing.T, p *pool) {
		c := p.enter("both", false, "a", "b")
		offer := func(key string, from protocol.Waiter) {
			for node := range k {
				p.offered(node, protocol.WakeUp{To: c.places[0].Waiter(), From: from, Key: key})
			}
		}
		p.next("both asks")
		c.refused(Refusal{Held: true, Key: 0, Pause: time.Hour})
		p.next("both asks") // it has subscribed
		c.refused(Refusal{Held: true, Key: 1, Pause: time.Hour})
		offer("b", c.places[0].Waiter())
		require.Equal(t, firstOfferWait, p.next("both asks"), "it chases its rivals")
		c.refused(Refusal{Held: true, Key: 0, Pause: time.Hour})
		offer("a", "@other")
		require.Zero(t, p.next("both asks"), "the release of another is news")
		c.won()
	})
}
