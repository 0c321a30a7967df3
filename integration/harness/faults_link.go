package harness

import (
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/redlock/redlock/redlocktest"
)

// link is the network between one client and one node.
type link = *redlocktest.Proxy

// onLinks calls f for each of a step's links.
func (w *World) onLinks(s Step, f func(link)) error {
	for _, p := range s.Pairs {
		f(w.links[p.Client].to[p.Node])
	}
	return nil
}

// switched returns a fault that set switches on and off.
func switched(set func(l link, on bool)) Injector {
	return func(w *World, s Step) (func() error, error) {
		turn := func(on bool) error { return w.onLinks(s, func(l link) { set(l, on) }) }
		return func() error { return turn(false) }, turn(true)
	}
}

// cut makes the network lose everything, in both directions.
var cut = switched(link.BlackHole)

// slowBytes lets only some hundred bytes a second through, so that one of our requests takes
// seconds.
func slowBytes(l link, on bool) {
	if on {
		l.Trickle(300)
	} else {
		l.Trickle(0)
	}
}

func refuse(w *World, s Step) (func() error, error) {
	turn := func(on bool) (err error) {
		_ = w.onLinks(s, func(l link) { err = errors.Join(err, l.Refuse(on)) })
		return err
	}
	return func() error { return turn(false) }, turn(true)
}

// pulses calls f repeatedly, after random pauses, until the returned function stops it; that
// function calls last at the end. pulses returns an error if the first call of f fails: then the
// fault could not even begin.
func pulses(s Step, low, high time.Duration, f func(i int, rng *rand.Rand) error, last func() error) (func() error, error) {
	rng := rand.New(rand.NewPCG(s.Chance, 1))
	if err := f(0, rng); err != nil {
		return last, err
	}
	stop := make(chan struct{})
	var running sync.WaitGroup // one goroutine, until heal is called
	var errs []error
	running.Go(func() {
		for i := 1; ; i++ {
			select {
			case <-stop:
				return
			case <-time.After(low + time.Duration(rng.Int64N(int64(high-low)))):
			}
			if err := f(i, rng); err != nil {
				errs = append(errs, err)
			}
		}
	})
	return func() error {
		close(stop)
		running.Wait()
		return errors.Join(append(errs, last())...)
	}, nil
}

// flapping cuts links and restores them, several times a second.
func flapping(w *World, s Step) (func() error, error) {
	turn := func(on bool) error { return w.onLinks(s, func(l link) { l.BlackHole(on) }) }
	return pulses(s, 30*time.Millisecond, 300*time.Millisecond,
		func(i int, _ *rand.Rand) error { return turn(i%2 == 0) },
		func() error { return turn(false) })
}

// resets breaks the connections repeatedly, also in the middle of an exchange.
func resets(w *World, s Step) (func() error, error) {
	return pulses(s, 10*time.Millisecond, 200*time.Millisecond,
		func(_ int, rng *rand.Rand) error {
			return w.onLinks(s, func(l link) {
				if rng.IntN(2) == 0 {
					l.Cut()
				} else {
					l.DropReplies(1)
				}
			})
		},
		func() error { return w.onLinks(s, func(l link) { l.DropReplies(0) }) })
}

// latency delays replies by 10 to 300 ms and keeps changing that delay. Each reply gets up to
// another 100 ms at random.
func latency(w *World, s Step) (func() error, error) {
	set := func(delay, jitter time.Duration) error {
		return w.onLinks(s, func(l link) {
			l.Delay(delay)
			l.Jitter(jitter, s.Chance)
		})
	}
	return pulses(s, 50*time.Millisecond, 400*time.Millisecond,
		func(_ int, rng *rand.Rand) error {
			return set(10*time.Millisecond+time.Duration(rng.Int64N(int64(290*time.Millisecond))), 100*time.Millisecond)
		},
		func() error { return set(0, 0) })
}

// halfOpen ends the nodes' side of the connections without telling the clients.
func halfOpen(w *World, s Step) (func() error, error) {
	return nil, w.onLinks(s, link.HalfOpen)
}
