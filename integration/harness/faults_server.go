package harness

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/redlock/redlock/integration/servers"
)

// commandTimeout bounds each command that a fault sends to a server.
const commandTimeout = 5 * time.Second

// onServers calls f for each of a step's servers, all at once.
func (s Step) onServers(f func(s *servers.Server) error) error {
	return concurrently(len(s.Servers), func(i int) error { return f(s.Servers[i]) })
}

// done wraps a method that reports its failure by itself.
func done(f func(s *servers.Server)) func(s *servers.Server) error {
	return func(s *servers.Server) error {
		f(s)
		return nil
	}
}

func freeze(_ *World, s Step) (func() error, error) {
	return func() error { return s.onServers(done((*servers.Server).Thaw)) }, s.onServers(done((*servers.Server).Freeze))
}

// kill ends servers. They come back with their data on disk, if they have any.
func kill(w *World, s Step) (func() error, error) {
	back := func() error {
		return concurrently(len(s.Nodes), func(i int) error {
			if hardwareOf(w.Nodes[s.Nodes[i]]).disk == noDisk {
				s.Servers[i].Restart()
			} else {
				s.Servers[i].RestartKeeping()
			}
			return nil
		})
	}
	return back, s.onServers(done((*servers.Server).Kill))
}

func restartEmpty(_ *World, s Step) (func() error, error) {
	return nil, s.onServers(done((*servers.Server).Restart))
}

func restartKeeping(_ *World, s Step) (func() error, error) {
	return nil, s.onServers(done((*servers.Server).RestartKeeping))
}

func restartSaved(_ *World, s Step) (func() error, error) {
	return nil, s.onServers(func(server *servers.Server) error {
		if err := do(server, "SAVE"); err != nil {
			return err
		}
		server.RestartKeeping()
		return nil
	})
}

// oldSnapshot saves a server's data when the step begins, and restarts the server with that data
// when it ends.
func oldSnapshot(_ *World, s Step) (func() error, error) {
	err := s.onServers(func(server *servers.Server) error { return do(server, "SAVE") })
	return func() error { return s.onServers(done((*servers.Server).RestartKeeping)) }, err
}

func command(args ...any) Injector {
	return func(_ *World, s Step) (func() error, error) {
		return nil, s.onServers(func(server *servers.Server) error { return do(server, args...) })
	}
}

// outOfMemory makes a server refuse every write that needs memory.
func outOfMemory(_ *World, s Step) (func() error, error) {
	limit := func(bytes string) func(server *servers.Server) error {
		return func(server *servers.Server) error { return do(server, "CONFIG", "SET", "maxmemory", bytes) }
	}
	return func() error { return s.onServers(limit("0")) }, s.onServers(limit("1"))
}

// clockStep sets a clock forward or back by 20 ms to 5 s. At the end it undoes that.
func clockStep(_ *World, s Step) (func() error, error) {
	rng := rand.New(rand.NewPCG(s.Chance, 0))
	by := []time.Duration{20, 100, 500, 2000, 5000}[rng.IntN(5)] * time.Millisecond
	if rng.IntN(2) == 0 {
		by = -by
	}
	step := func(d time.Duration) error {
		return s.onServers(done(func(server *servers.Server) { server.StepClock(d) }))
	}
	return func() error { return step(-by) }, step(by)
}

// clockRate makes a clock run up to 8 % fast or slow. At the end it sets the clock right.
func clockRate(_ *World, s Step) (func() error, error) {
	share := []float64{0.03, 0.08, -0.03, -0.08}[s.Chance%4]
	began := time.Now()
	err := s.onServers(done(func(server *servers.Server) { server.ClockRate(share) }))
	return func() error {
		return s.onServers(done(func(server *servers.Server) {
			server.ClockRate(0)
			server.StepClock(-time.Duration(share * float64(time.Since(began))))
		}))
	}, err
}

func disconnect(_ *World, s Step) (func() error, error) {
	return func() error { return s.onServers(done((*servers.Server).Reconnect)) }, s.onServers(done((*servers.Server).Disconnect))
}

func do(server *servers.Server, args ...any) error {
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	if err := server.Client().Do(ctx, args...).Err(); err != nil {
		return fmt.Errorf("%v at %s: %w", args, server.Addr(), err)
	}
	return nil
}
