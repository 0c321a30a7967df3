// Package servers gives tests and benchmarks real Redis servers that are independent of each other.
// It can also make them fail: they hang, die, come back empty or with old data, and lose their
// network.
//
// A server is a container or a process. A test need not care which, unless it needs something that
// only one kind can do. REDLOCK_TEST_PROVIDER forces the kind, see [Provider].
package servers

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/testkit/timing"
)

// faultTimeout bounds each start, fault and repair. On a machine that is not busy, each takes well
// under a second.
const faultTimeout = time.Minute

// ifOverdue marks the failure of a start, fault or repair as a matter of timing if faultTimeout has
// passed since it began. A container engine on a busy machine can stall for that long.
func ifOverdue(t testing.TB, began time.Time) testing.TB {
	if time.Since(began) >= faultTimeout {
		return timing.Sensitive(t)
	}
	return t
}

// Set is a number of independent servers of one kind.
type Set struct {
	provider Provider
	servers  []*Server
}

// Start starts n independent, empty servers and returns once each of them answers. They end with
// the test and leave nothing behind. If the requested kind of server is not available, Start fails
// the test and says what to install or to set.
func Start(t testing.TB, n int, opts ...Option) *Set {
	t.Helper()
	cfg := config{name: t.Name()}
	for _, opt := range opts {
		opt(&cfg)
	}
	kind, err := choose(cfg)
	if err != nil {
		t.Fatalf("servers: %v", err)
	}

	if cfg.clock {
		requireClock(t)
	}

	// 1. Start all at once. If some do not start, the test's clean-up still ends the others.
	began := time.Now()
	nodes, err := kind.start(t, n, cfg)
	t.Cleanup(func() { closeAll(t, nodes) })
	if err != nil {
		ifOverdue(t, began).Fatalf("servers: %v", err)
	}

	// 2. Wait until each of them answers.
	ctx, cancel := context.WithTimeout(context.Background(), faultTimeout)
	defer cancel()
	set := &Set{provider: kind.provider}
	for _, node := range nodes {
		s := newServer(t, node, cfg)
		set.servers = append(set.servers, s)
		if err := s.awaitPing(ctx); err != nil {
			ifOverdue(t, began).Fatalf("servers: %s does not answer: %v%s", s.Addr(), err, kind.hint)
		}
	}
	return set
}

// Provider returns the kind of server that the set has.
func (s *Set) Provider() Provider { return s.provider }

// Len returns the number of servers.
func (s *Set) Len() int { return len(s.servers) }

// Server returns the server with index i, from 0.
func (s *Set) Server(i int) *Server { return s.servers[i] }

// All returns the servers.
func (s *Set) All() []*Server { return slices.Clone(s.servers) }

// URLs returns each server's [Server.URL].
func (s *Set) URLs() []string {
	urls := make([]string, len(s.servers))
	for i, server := range s.servers {
		urls[i] = server.URL()
	}
	return urls
}

// Clients returns each server's [Server.Client].
func (s *Set) Clients() []*redis.Client {
	clients := make([]*redis.Client, len(s.servers))
	for i, server := range s.servers {
		clients[i] = server.Client()
	}
	return clients
}

// Server is one Redis server. Its address stays the same whatever is done to it. A method that
// cannot do its work, and returns no error, fails the test and ends the calling goroutine. Several
// goroutines may call the methods; faults are done one at a time.
type Server struct {
	// Set by newServer, then read-only.
	t      testing.TB
	node   node
	cfg    config
	client *redis.Client // the test's own

	mu     sync.Mutex // held for as long as a fault takes; guards the fields below
	frozen bool
	dead   bool
	apart  bool // disconnected from its network
	cutOff bool // from its peers
}

// node is one server of a provider. Server calls each method only in a state in which it makes
// sense.
type node interface {
	addr() string                                // host:port, never changes
	socket() string                              // path of its unix socket, if there is one
	up(ctx context.Context, keepData bool) error // starts a dead server again
	// kill also ends a frozen server; requests that it has not executed yet are never executed.
	kill(ctx context.Context) error
	freeze(ctx context.Context) error
	thaw(ctx context.Context) error
	close(ctx context.Context) error // works in every state and leaves nothing behind
}

// netNode is a node that can be disconnected from its network.
type netNode interface {
	node
	disconnect(ctx context.Context) error
	reconnect(ctx context.Context) error
}

func newServer(t testing.TB, n node, cfg config) *Server {
	s := &Server{t: t, node: n, cfg: cfg}
	s.client = redis.NewClient(&redis.Options{Addr: n.addr(), Username: cfg.user, Password: cfg.password})
	t.Cleanup(func() { _ = s.client.Close() })
	return s
}

// closeAll ends all nodes at once. A test that leaves a server behind fails.
func closeAll(t testing.TB, nodes []node) {
	ctx, cancel := context.WithTimeout(context.Background(), faultTimeout)
	defer cancel()
	err := each(len(nodes), func(i int) error {
		if nodes[i] == nil {
			return nil
		}
		return nodes[i].close(ctx)
	})
	if err != nil {
		t.Errorf("servers: clean-up: %v", err)
	}
}

// Addr returns the server's host:port.
func (s *Server) Addr() string { return s.node.addr() }

// URL returns the server's address in the form that redis.ParseURL takes. It contains the server's
// password, if there is one.
func (s *Server) URL() string {
	u := url.URL{Scheme: "redis", Host: s.Addr()}
	if s.cfg.password != "" {
		u.User = url.UserPassword(s.cfg.user, s.cfg.password)
	}
	return u.String()
}

// SocketURL returns the URL of the server's unix socket. It needs [WithUnixSocket].
func (s *Server) SocketURL() string {
	s.t.Helper()
	if s.node.socket() == "" {
		s.t.Fatalf("servers: %s has no unix socket; start it with WithUnixSocket", s.Addr())
	}
	u := url.URL{Scheme: "unix", Path: s.node.socket()}
	if s.cfg.password != "" {
		u.User = url.UserPassword(s.cfg.user, s.cfg.password)
	}
	return u.String()
}

// Client returns a client with which the test itself reads and edits the server's data. It has the
// defaults of go-redis and is closed with the test.
func (s *Server) Client() *redis.Client { return s.client }

// Freeze makes the server hang. Its connections stay open, and the kernel still accepts new
// connections and requests, but nothing answers. Freeze returns once the server has stopped.
func (s *Server) Freeze() {
	s.t.Helper()
	s.inflict("freeze", func(ctx context.Context) error {
		switch {
		case s.dead:
			return errors.New("it is dead")
		case s.frozen:
			return nil
		}
		if err := s.node.freeze(ctx); err != nil {
			return err
		}
		s.frozen = true
		return nil
	})
}

// Thaw lets a frozen server continue. The server then executes the requests that arrived meanwhile.
// Thaw returns once the server answers. It does nothing to a server that is not frozen.
func (s *Server) Thaw() {
	s.t.Helper()
	s.inflict("thaw", func(ctx context.Context) error {
		if !s.frozen {
			return nil
		}
		if err := s.node.thaw(ctx); err != nil {
			return err
		}
		s.frozen = false
		return s.awaitPing(ctx)
	})
}

// Kill ends the server without warning (SIGKILL), even if it is frozen. It returns once connections
// are refused. It does nothing to a dead server.
func (s *Server) Kill() {
	s.t.Helper()
	s.inflict("kill", s.killLocked)
}

// Restart kills the server if it runs, and starts it at the same address, EMPTY. It returns once
// the server answers. If the server is disconnected, Restart returns once it runs.
func (s *Server) Restart() {
	s.t.Helper()
	s.inflict("restart", func(ctx context.Context) error { return s.restartLocked(ctx, false) })
}

// RestartKeeping restarts the server with its data on disk: with [WithAOF] all writes that it
// answered, with [WithRDB] its last SAVE.
func (s *Server) RestartKeeping() {
	s.t.Helper()
	s.inflict("restart", func(ctx context.Context) error {
		if s.cfg.persist == inMemory {
			return errors.New("it keeps nothing; start it with WithAOF or WithRDB")
		}
		return s.restartLocked(ctx, true)
	})
}

// IsDead returns whether the server was killed, and has not been restarted.
func (s *Server) IsDead() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.dead
}

// CanDisconnect returns whether Disconnect and Reconnect work for this kind of server.
func (s *Server) CanDisconnect() bool {
	_, ok := s.node.(netNode)
	return ok
}

// Disconnect takes the server off its network; the server keeps running. It returns once the server
// cannot be reached. Clients see different things, depending on the engine: Docker's port proxy
// closes and refuses connections; without it, packets are lost. For silence on open connections use
// Freeze.
func (s *Server) Disconnect() {
	s.t.Helper()
	s.inflict("disconnect", func(ctx context.Context) error {
		n, ok := s.node.(netNode)
		switch {
		case !ok:
			return errors.New("only containers have a network of their own; ask CanDisconnect")
		case s.apart:
			return nil
		}
		if err := n.disconnect(ctx); err != nil {
			return err
		}
		s.apart = true
		return s.awaitSilence(ctx)
	})
}

// Reconnect puts the server back on its network, at the same address. It returns once the server
// answers, or at once if the server is frozen or dead. It does nothing to a connected server.
func (s *Server) Reconnect() {
	s.t.Helper()
	s.inflict("reconnect", func(ctx context.Context) error {
		if !s.apart {
			return nil
		}
		if err := s.node.(netNode).reconnect(ctx); err != nil {
			return err
		}
		s.apart = false
		return s.awaitPing(ctx)
	})
}

// StepClock moves the server's wall clock by d, as if somebody had set it. It needs [WithClock].
func (s *Server) StepClock(d time.Duration) {
	s.t.Helper()
	s.setClock("step the clock of", func(c *processClock) error { return c.step(d) })
}

// ClockRate makes the server's wall clock run faster by share, starting from the time that it shows
// now: 0.08 is 8 % fast, 0 is the right rate. It needs [WithClock].
func (s *Server) ClockRate(share float64) {
	s.t.Helper()
	s.setClock("set the rate of", func(c *processClock) error { return c.rate(share) })
}

func (s *Server) setClock(what string, set func(c *processClock) error) {
	s.t.Helper()
	s.inflict(what, func(context.Context) error {
		p, ok := s.node.(*process)
		if !ok || p.clock == nil {
			return errors.New("its clock is the machine's; start it with WithClock")
		}
		return set(p.clock)
	})
}

// inflict does one thing to the server. If that fails, it fails the test.
func (s *Server) inflict(what string, fault func(ctx context.Context) error) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	began := time.Now()
	// Do not use the test's context: clean-ups repair servers too, and by then it has ended.
	ctx, cancel := context.WithTimeout(context.Background(), faultTimeout)
	defer cancel()
	if err := fault(ctx); err != nil {
		ifOverdue(s.t, began).Fatalf("servers: cannot %s %s: %v", what, s.Addr(), err)
	}
}

// killLocked ends the server. s.mu must be held.
func (s *Server) killLocked(ctx context.Context) error {
	if s.dead {
		return nil
	}
	if err := s.node.kill(ctx); err != nil {
		return err
	}
	s.dead, s.frozen = true, false
	return awaitRefusal(ctx, s.Addr())
}

// restartLocked ends the server and starts it again. s.mu must be held.
func (s *Server) restartLocked(ctx context.Context, keepData bool) error {
	if err := s.killLocked(ctx); err != nil {
		return err
	}
	if err := s.node.up(ctx, keepData); err != nil {
		return err
	}
	s.dead = false
	return s.awaitPing(ctx)
}

// awaitPing returns once the server answers. It returns at once if the server is dead, frozen or
// disconnected.
func (s *Server) awaitPing(ctx context.Context) error {
	if s.dead || s.frozen || s.apart {
		return nil
	}
	return await(ctx, nil, s.probe().ping)
}

// awaitSilence returns once the server no longer answers.
func (s *Server) awaitSilence(ctx context.Context) error {
	return await(ctx, nil, func(ctx context.Context) error {
		if err := s.probe().ping(ctx); err != nil {
			return nil
		}
		return errors.New("it still answers")
	})
}

func (s *Server) probe() probe {
	return probe{addr: s.Addr(), user: s.cfg.user, password: s.cfg.password}
}

// each calls f for 0 to n-1, all at once, and joins the errors.
func each(n int, f func(i int) error) error {
	errs := make([]error, n)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() {
			if err := f(i); err != nil {
				errs[i] = fmt.Errorf("server %d: %w", i, err)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}
