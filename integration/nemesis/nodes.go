package nemesis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/redlock/redlock/integration/servers"
)

// commandTimeout bounds each command that the nemesis itself sends to a server.
const commandTimeout = 5 * time.Second

// inflict causes a step's fault. If a server's method fails by ending the test, inflict returns that as an error.
func inflict(w *World, s Step) (heal func() error, err error) {
	err = Attempt(func() error {
		heal, err = find(s.Kind).inflict(w, s)
		return err
	})
	undo := heal
	return func() (err error) {
		if undo != nil {
			err = Attempt(undo)
		}
		return errors.Join(err, regroup(w, s))
	}, err
}

// regroup waits until the replicated nodes of a step have their replicas again. Until then they may refuse writes.
func regroup(w *World, s Step) error {
	return eachNode(s, func(i int) error {
		if g := w.Groups[i]; g != nil {
			return g.regroup()
		}
		return nil
	})
}

// Attempt calls f, and returns a [Failure] as an error. Any other panic is a bug, and goes on.
func Attempt(f func() error) (err error) {
	defer func() {
		switch p := recover().(type) {
		case nil:
		case Failure:
			err = p
		default:
			panic(p)
		}
	}()
	return f()
}

// Failure is the panic value of a testing.TB that stands for a program. It panics with it instead of ending a test.
type Failure string

func (f Failure) Error() string { return string(f) }

// nodes calls f for each of a step's servers, all at once.
func nodes(w *World, s Step, f func(s *servers.Server) error) error {
	return eachNode(s, func(i int) error { return f(w.Server(i)) })
}

// eachNode calls f for each of a step's nodes, all at once.
func eachNode(s Step, f func(i int) error) error {
	errs := make(chan error, len(s.Nodes))
	for _, i := range s.Nodes {
		go func() { errs <- Attempt(func() error { return f(i) }) }()
	}
	var all error
	for range s.Nodes {
		all = errors.Join(all, <-errs)
	}
	return all
}

// done wraps a method that reports its failure by itself.
func done(f func(s *servers.Server)) func(s *servers.Server) error {
	return func(s *servers.Server) error {
		f(s)
		return nil
	}
}

func freeze(w *World, s Step) (func() error, error) {
	return func() error { return nodes(w, s, done((*servers.Server).Thaw)) }, nodes(w, s, done((*servers.Server).Freeze))
}

// kill ends servers. They come back with their data on disk, if they have any.
func kill(w *World, s Step) (func() error, error) {
	back := func() error {
		return eachNode(s, func(i int) error {
			if w.Keeps[i] == Nothing {
				w.Server(i).Restart()
			} else {
				w.Server(i).RestartKeeping()
			}
			return nil
		})
	}
	return back, nodes(w, s, done((*servers.Server).Kill))
}

func restartEmpty(w *World, s Step) (func() error, error) {
	return nil, nodes(w, s, done((*servers.Server).Restart))
}

func restartKeeping(w *World, s Step) (func() error, error) {
	return nil, nodes(w, s, done((*servers.Server).RestartKeeping))
}

func restartSaved(w *World, s Step) (func() error, error) {
	return nil, nodes(w, s, func(server *servers.Server) error {
		if err := do(server, "SAVE"); err != nil {
			return err
		}
		server.RestartKeeping()
		return nil
	})
}

// oldSnapshot saves a server's data when the step begins, and restarts the server with that data when it ends.
func oldSnapshot(w *World, s Step) (func() error, error) {
	err := nodes(w, s, func(server *servers.Server) error { return do(server, "SAVE") })
	return func() error { return nodes(w, s, done((*servers.Server).RestartKeeping)) }, err
}

func command(args ...any) inflictor {
	return func(w *World, s Step) (func() error, error) {
		return nil, nodes(w, s, func(server *servers.Server) error { return do(server, args...) })
	}
}

// clientKill breaks all connections to a server except the nemesis' own.
func clientKill(w *World, s Step) (func() error, error) {
	return nil, nodes(w, s, func(server *servers.Server) error {
		return do(server, "CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes")
	})
}

// outOfMemory makes a server refuse every write that needs memory.
func outOfMemory(w *World, s Step) (func() error, error) {
	limit := func(bytes string) func(server *servers.Server) error {
		return func(server *servers.Server) error { return do(server, "CONFIG", "SET", "maxmemory", bytes) }
	}
	return func() error { return nodes(w, s, limit("0")) }, nodes(w, s, limit("1"))
}

// clockStep sets a clock forward or back by 20 ms to 5 s. At the end it undoes that.
func clockStep(w *World, s Step) (func() error, error) {
	rng := rand.New(rand.NewPCG(s.Chance, 0))
	by := []time.Duration{20, 100, 500, 2000, 5000}[rng.IntN(5)] * time.Millisecond
	if rng.IntN(2) == 0 {
		by = -by
	}
	step := func(d time.Duration) error {
		return nodes(w, s, done(func(server *servers.Server) { server.StepClock(d) }))
	}
	return func() error { return step(-by) }, step(by)
}

// clockRate makes a clock run up to 8 % fast or slow. At the end it sets the clock right.
func clockRate(w *World, s Step) (func() error, error) {
	share := []float64{0.03, 0.08, -0.03, -0.08}[s.Chance%4]
	began := time.Now()
	err := nodes(w, s, done(func(server *servers.Server) { server.ClockRate(share) }))
	return func() error {
		return nodes(w, s, done(func(server *servers.Server) {
			server.ClockRate(0)
			server.StepClock(-time.Duration(share * float64(time.Since(began))))
		}))
	}, err
}

func disconnect(w *World, s Step) (func() error, error) {
	return func() error { return nodes(w, s, done((*servers.Server).Reconnect)) }, nodes(w, s, done((*servers.Server).Disconnect))
}

func do(server *servers.Server, args ...any) error {
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	if err := server.Client().Do(ctx, args...).Err(); err != nil {
		return fmt.Errorf("%v at %s: %w", args, server.Addr(), err)
	}
	return nil
}
