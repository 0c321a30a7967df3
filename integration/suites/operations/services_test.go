package operations

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/manage"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

// service is a row of the table of services in docs/setup.md, with what is true of its imitation.
type service struct {
	quirk  servers.Quirk
	prefix string
	cause  string   // a pattern for what a call that fails says, and Check; empty: everything works
	only   []string // the kinds of locks that fail; nil: all
}

var services = map[string]service{
	"hash slots":                     {quirk: servers.HashSlots, prefix: "lock:", cause: `CROSSSLOT.*WithKeyPrefix\("\{lock\}:"\).*two deploys`},
	"hash slots and an empty prefix": {quirk: servers.HashSlots, cause: `CROSSSLOT.*WithKeyPrefix\("\{lock\}:"\).*two deploys`},
	"hash slots and a hash tag":      {quirk: servers.HashSlots, prefix: "{lock}:"},
	"no TIME in scripts":             {quirk: servers.NoTimeInScripts},
	"TIME is 0 in scripts":           {quirk: servers.ZeroTimeInScripts, prefix: "lock:"},
	"ElastiCache Serverless":         {quirk: servers.Serverless, prefix: "{lock}:"},
	"Dragonfly":                      {quirk: servers.DeclaredKeysUnlessFlagged, prefix: "lock:"},
	"Kvrocks":                        {quirk: servers.NilGetRange, prefix: "lock:"},
	"only declared keys": {quirk: servers.DeclaredKeys, prefix: "lock:", cause: "scripts may not use undeclared keys",
		only: []string{"RLock", "a shorter lease"}},
}

func TestEveryKindOfLockWorksOnAServiceOrSaysWhyNot(t *testing.T) {
	for name, s := range services {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, addr := s.start(t)
			// t.Parallel would run only as many at once as there are processors, and most of them
			// wait.
			var kinds sync.WaitGroup
			for kind, use := range kindsOfLocks {
				kinds.Go(func() {
					t.Run(kind, func(t *testing.T) {
						if s.cause == "" || s.only != nil && !slices.Contains(s.only, kind) {
							require.NoError(t, s.contest(t, addr, kind, patient).within(Patience, use))
						} else {
							// Close waits for two node timeouts if the server refuses releases,
							// too.
							s.requireCause(t, s.contest(t, addr, kind, redlock.WithNodeTimeout(NodeTimeout)).failure(use, s.cause))
						}
					})
				})
			}
			kinds.Wait()
		})
	}
}

// requireCause checks that an error names the cause, briefly.
func (s service) requireCause(t *testing.T, err error) {
	var node *redlock.NodeError
	require.ErrorAs(t, err, &node)
	require.Regexp(t, s.cause, err.Error())
	require.NotRegexp(t, "ACL|NOPERM", err.Error())
	require.LessOrEqual(t, len(node.Err.Error()), 100, node.Err)
}

func TestRedsyncWorksOnEveryService(t *testing.T) {
	for name, s := range services {
		t.Run(name, func(t *testing.T) {
			_, addr := s.start(t)
			client := redis.NewClient(&redis.Options{Addr: addr})
			defer client.Close()
			theirs := redsync.New(goredis.NewPool(client))
			m := theirs.NewMutex("a", redsync.WithExpiry(time.Hour))
			require.NoError(t, m.Lock())
			require.Error(t, theirs.NewMutex("a", redsync.WithExpiry(time.Hour)).TryLock())
			for _, step := range []func() (bool, error){m.Extend, m.Unlock} {
				ok, err := step()
				require.NoError(t, err)
				require.True(t, ok)
			}
		})
	}
}

func TestCheckNamesWhatAServiceLacksAndWritesNothing(t *testing.T) {
	for name, s := range services {
		t.Run(name, func(t *testing.T) {
			server, addr := s.start(t)
			p := s.open(t, addr, patient)
			h, err := p.Check(bg)
			require.NoError(t, err)
			switch n := h.Nodes[0]; {
			case s.cause == "":
				require.Empty(t, n.Problem)
				require.Empty(t, n.Advice)
			case s.only == nil:
				require.Regexp(t, s.cause, n.Problem)
				require.Empty(t, n.Advice)
			default:
				require.Empty(t, n.Problem)
				require.Len(t, n.Advice, 1)
				require.Regexp(t, s.cause, n.Advice[0])
			}
			require.NotRegexp(t, "ACL|NOPERM|grant", fmt.Sprint(h.Nodes[0].Problem, h.Nodes[0].Advice))
			require.Equal(t, "0", Info(server.Client(), "persistence", "rdb_changes_since_last_save"), "Check has written")
			_, err = p.Inspect(bg, "a")
			require.NoError(t, err, "an operator can look even where locks fail")
		})
	}
}

func TestRevokingAFreeLockWorksWhereGetRangeGivesNil(t *testing.T) {
	_, addr := services["Kvrocks"].start(t)
	client := redis.NewClient(&redis.Options{Addr: addr})
	defer client.Close()
	keys := protocol.Keyspace("lock:")
	revoked, _, errs := manage.Revoke(bg, []*redis.Client{client}, keys.Lock("a"), keys.Readers("a"), "01234567", time.Second, time.Second)
	require.NoError(t, errs[0])
	require.Zero(t, revoked)
}

func (s service) start(t *testing.T) (_ *servers.Server, addr string) {
	server := oneProcess(t)
	return server, server.Imitate(s.quirk)
}

func (s service) open(t *testing.T, addr string, timeout redlock.Option) *redlock.Pool {
	return bestEffort(t, "redis://"+addr, redlock.WithKeyPrefix(s.prefix), timeout)
}

func (s service) contest(t *testing.T, addr, name string, timeout redlock.Option) contest {
	return contest{p: s.open(t, addr, timeout), rival: s.open(t, addr, timeout), name: name}
}

// patient is a node timeout for a busy machine.
var patient = redlock.WithNodeTimeout(5 * time.Second)

// oneProcess starts a server for a claim about the server program alone.
func oneProcess(t *testing.T, opts ...servers.Option) *servers.Server {
	if p := servers.Preferred(t); p != servers.Processes {
		t.Skipf("not for the provider %s", p)
	}
	return servers.Start(t, 1, opts...).Server(0)
}

// bestEffort returns a pool of one node, which is closed with the test.
func bestEffort(t *testing.T, url string, opts ...redlock.Option) *redlock.Pool {
	p, err := redlock.Open([]string{url}, append(opts, redlock.WithBestEffort(), redlock.WithLogger(nil))...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = p.Close() }) // a server that refuses locks may refuse their undoing, too
	return p
}

// contest is two pools that want one resource.
type contest struct {
	p, rival *redlock.Pool
	name     string
}

// kindOfLock takes a lock, shows that it keeps a rival out, and ends it. It returns the first
// error.
type kindOfLock func(context.Context, contest) error

var kindsOfLocks = map[string]kindOfLock{
	"TryLock": func(ctx context.Context, c contest) error {
		l, err := c.p.TryLock(ctx, c.name)
		if err != nil {
			return err
		}
		return errors.Join(c.refusesRival(ctx), l.Extend(ctx), l.Unlock(ctx), Unlocked(c.rival.TryLock(ctx, c.name)))
	},
	"Lock": func(ctx context.Context, c contest) error { return c.takeTurns(ctx) },
	"fair": func(ctx context.Context, c contest) error { return c.takeTurns(ctx, redlock.WithFair()) },
	"RLock": func(ctx context.Context, c contest) error {
		l, err := c.p.RLock(ctx, c.name)
		if err != nil {
			return err
		}
		return errors.Join(Unlocked(c.rival.TryRLock(ctx, c.name)), c.refusesRival(ctx), l.Extend(ctx), l.Unlock(ctx))
	},
	"MultiLock": func(ctx context.Context, c contest) error {
		return c.p.MultiDo(ctx, []string{c.name, c.name + " too"}, c.refusesRival)
	},
	"permits": func(ctx context.Context, c contest) error {
		two := redlock.WithPermits(2)
		return c.p.Do(ctx, c.name, func(context.Context) error {
			return c.rival.Do(ctx, c.name, func(context.Context) error { return isHeld(c.rival.TryLock(ctx, c.name, two)) }, two)
		}, two)
	},
	"nested": func(ctx context.Context, c contest) error {
		return c.p.Do(ctx, c.name, func(inner context.Context) error {
			return errors.Join(Unlocked(c.p.Lock(inner, c.name, redlock.WithNested())), c.refusesRival(ctx))
		})
	},
	"once": func(ctx context.Context, c contest) error { return c.outlastsUnlock(ctx, redlock.WithOnce(time.Hour)) },
	"a minimum hold": func(ctx context.Context, c contest) error {
		return c.outlastsUnlock(ctx, redlock.WithMinHold(time.Hour))
	},
	"a longer lease":        func(ctx context.Context, c contest) error { return c.changeLease(ctx, time.Minute, time.Hour) },
	"a shorter lease":       func(ctx context.Context, c contest) error { return c.changeLease(ctx, time.Hour, time.Minute) },
	"a handoff":             func(ctx context.Context, c contest) error { return c.handOver(ctx) },
	"a handoff of a lease":  func(ctx context.Context, c contest) error { return c.handOver(ctx, redlock.WithLease(time.Hour)) },
	"a handoff of a permit": func(ctx context.Context, c contest) error { return c.handOver(ctx, redlock.WithPermits(1)) },
	"Lead": func(ctx context.Context, c contest) error {
		return c.p.Lead(ctx, c.name, c.refusesRival)
	},
	"Inspect": func(ctx context.Context, c contest) error {
		return c.p.Do(ctx, c.name, func(ctx context.Context) error {
			h, err := c.rival.Inspect(ctx, c.name)
			if err == nil && (len(h.Holders) != 1 || h.Holders[0].Label != "ours") {
				return fmt.Errorf("the holders are %v", h.Holders)
			}
			return err
		}, redlock.WithLabel("ours"))
	},
}

func (c contest) within(d time.Duration, use kindOfLock) error {
	ctx, cancel := context.WithTimeout(bg, d)
	defer cancel()
	return use(ctx, c)
}

// failure returns the first error of a kind of lock that matches a pattern, or else the last one. A
// call that waits ends only with its ctx, and a busy machine may end that, or the node timeout,
// before the server has answered.
func (c contest) failure(use kindOfLock, pattern string) (err error) {
	for limit := 250 * time.Millisecond; limit < Patience; limit *= 2 {
		if err = c.within(limit, use); err == nil || regexp.MustCompile(pattern).MatchString(err.Error()) {
			break
		}
		c.name += "'" // the last try may have left a key
	}
	return err
}

func (c contest) refusesRival(ctx context.Context) error {
	return isHeld(c.rival.TryLock(redlock.Outside(ctx), c.name))
}

// isHeld returns nil for the result of an acquire that was refused for another's lock.
func isHeld(_ *redlock.Lock, err error) error {
	switch {
	case err == nil:
		return errors.New("one owner too many")
	case errors.Is(err, redlock.ErrHeld):
		return nil
	}
	return err
}

// takeTurns lets the rival wait for a lock until it is released.
func (c contest) takeTurns(ctx context.Context, opts ...redlock.LockOption) error {
	l, err := c.p.Lock(ctx, c.name, opts...)
	if err != nil {
		return err
	}
	took := make(chan error, 1)
	go func() { took <- Unlocked(c.rival.Lock(ctx, c.name, opts...)) }()
	for c.rival.Stats().Nodes[0].Requests == 0 && ctx.Err() == nil {
		time.Sleep(time.Millisecond)
	}
	if len(took) > 0 {
		return errors.Join(errors.New("the rival has not waited"), <-took)
	}
	return errors.Join(l.Unlock(ctx), <-took)
}

// handOver has the rival adopt a lock, and then presents the string once more.
func (c contest) handOver(ctx context.Context, opts ...redlock.LockOption) error {
	l, err := c.p.TryLock(ctx, c.name, opts...)
	if err != nil {
		return err
	}
	text, err := l.Handoff(ctx, time.Minute)
	if err = errors.Join(err, isHeld(c.rival.TryLock(ctx, c.name, opts...))); err != nil {
		return err
	}
	adopted, err := c.rival.Adopt(ctx, text, opts...)
	if err != nil {
		return err
	}
	if adopted.Fence() <= l.Fence() {
		return errors.New("the fencing token has not risen")
	}
	if err := errors.Join(isHeld(c.p.TryLock(ctx, c.name, opts...)), adopted.Unlock(ctx)); err != nil {
		return err
	}
	if _, err := c.p.Adopt(ctx, text, opts...); !errors.Is(err, redlock.ErrHandoffSpent) {
		return fmt.Errorf("the second Adopt returns %v", err)
	}
	return nil
}

func (c contest) outlastsUnlock(ctx context.Context, hold redlock.LockOption) error {
	if err := Unlocked(c.p.TryLock(ctx, c.name, hold)); err != nil {
		return err
	}
	return c.refusesRival(ctx)
}

func (c contest) changeLease(ctx context.Context, from, to time.Duration) error {
	l, err := c.p.TryLock(ctx, c.name, redlock.WithLease(from))
	if err != nil {
		return err
	}
	return errors.Join(l.ExtendFor(ctx, to), c.refusesRival(ctx), l.Unlock(ctx))
}
