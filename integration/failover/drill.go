package failover

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/timing"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// Run is a series of failovers of the groups that hold one lock.
type Run struct {
	Name   string
	Groups int // nodes of the lock
	Kinds  []Kind
	Settings

	Guard    time.Duration // redlock.WithRestartGuard
	Failover time.Duration // redlock.WithFailover: how long an old master may go on
	TTL      time.Duration
	Late     time.Duration // how long the holder's address still leads to the old master
}

// options returns the options of every client of the run.
func (r Run) options() []redlock.Option {
	return []redlock.Option{redlock.WithTTL(r.TTL), redlock.WithRestartGuard(r.Guard), redlock.WithFailover(r.Failover), redlock.WithLogger(nil)}
}

// recovery returns the longest time for which a new master has no vote, plus two seconds.
func (r Run) recovery() time.Duration { return r.Guard + r.Failover + 2*time.Second }

// scene is the state of a run.
type scene struct {
	Run
	t       *testing.T
	log     *Log
	groups  []*Group
	history *redlocktest.History
	store   *redlocktest.MemoryStore

	holder *holder // this group is read-only once play has begun
	late   *taker  // clings to an old master for a guard: what it got there at last, the new one does not know
	early  *taker  // reaches the new master as soon as there is one
	rivals []*rival

	mu       sync.Mutex // guards the field below
	problems []string
}

// problem notes something that should not have happened. The run goes on.
func (s *scene) problem(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	s.log.say(s.Name, "PROBLEM: %s", text)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.problems = append(s.problems, text)
}

// slow notes something that took too long, which a busy machine can cause. The run goes on.
func (s *scene) slow(format string, args ...any) {
	s.log.say(s.Name, "PROBLEM: "+format, args...)
	timing.Sensitive(s.t).Errorf(format, args...)
}

// Play runs the failovers while clients use locks, and checks the library's promises to them. Each broken promise is
// logged and fails the test.
func (r Run) Play(t *testing.T, log *Log, opts ...servers.Option) {
	s := &scene{Run: r, t: t, log: log, history: redlocktest.NewHistory(), store: redlocktest.NewStore()}
	var results []Result
	owners := 0
	defer func() { log.add(results, owners, timing.Failed(t)) }()
	s.groups = startGroups(t, r.Groups, r.Settings, r.Kinds[0].ByHand, opts...)

	// 1. Clients.
	ctx, cancel := context.WithCancel(context.Background())
	var playing sync.WaitGroup // ends with ctx
	end := sync.OnceFunc(func() { cancel(); playing.Wait() })
	defer end()
	s.start(ctx, &playing)

	// 2. Failovers.
	for i, kind := range r.Kinds {
		results = append(results, s.drill(kind, s.groups[i%r.Groups]))
	}

	// 3. The verdict.
	end()
	owners = s.judge(results)
	require.Zero(t, len(s.problems), "problems; they are in the log")
}

// start makes all clients work until ctx ends.
func (s *scene) start(ctx context.Context, playing *sync.WaitGroup) {
	late, later, early := s.endpoints(s.Late), s.endpoints(s.Guard), s.masters()
	s.holder = &holder{margin: -1, client: s.client("holder", late), store: s.store,
		say: func(format string, args ...any) { s.log.say(s.Name, format, args...) }}
	s.late = &taker{client: s.client("late", later), keeps: 16, every: s.TTL / 16}
	s.early = &taker{client: s.client("early", early), keeps: 2, every: 50 * time.Millisecond}
	for _, name := range []string{"rival", "newcomer"} {
		s.rivals = append(s.rivals, &rival{start: func(i int) *client { return s.client(fmt.Sprint(name, "-", i), early) },
			again: make(chan struct{}, 1), every: s.TTL / 60, store: s.store, others: s.late})
	}

	playing.Go(func() { s.history.Client(machine).MeasureDelay(ctx) })
	playing.Go(func() { defer s.holder.close(); s.holder.run(ctx) })
	playing.Go(func() { defer s.late.close(); s.late.run(ctx) })
	playing.Go(func() { defer s.early.close(); s.early.run(ctx) })
	for _, r := range s.rivals {
		playing.Go(func() { r.run(ctx) })
	}
	if w := s.groups[0].watch; w != nil {
		playing.Go(func() { w.lead(ctx, s.groups) })
	}
}

func (s *scene) client(name string, dial func() []*redis.Client) *client {
	c, err := newClient(s.history.Client(name), dial(), s.options()...)
	require.NoError(s.t, err)
	c.fail = s.problem
	return c
}

// endpoints returns a function that makes clients of the groups. They connect to the servers to which the endpoints led
// some time ago.
func (s *scene) endpoints(late time.Duration) func() []*redis.Client {
	return func() (all []*redis.Client) {
		for _, g := range s.groups {
			all = append(all, g.endpoint.client(g.Name, late))
		}
		return all
	}
}

// masters returns a function that makes clients of the groups. They connect to the masters that the Sentinels name, or
// without Sentinels to those to which the endpoints lead now.
func (s *scene) masters() func() []*redis.Client {
	if s.groups[0].watch == nil {
		return s.endpoints(0)
	}
	return func() (all []*redis.Client) {
		for _, g := range s.groups {
			all = append(all, g.watch.client(g))
		}
		return all
	}
}

// drill is one failover.
type drill struct {
	*scene
	kind     Kind
	g        *Group
	old      *servers.Server
	struck   time.Time
	promoted time.Time    // when that was seen
	found    time.Time    // when the group's endpoint led there
	alone    time.Time    // from when on only the new master can have granted locks
	voted    time.Time    // when it was seen to do so
	wrote    atomic.Int64 // when the old one took its last write; nanoseconds since 1970

	overslept bool // the old one was frozen for longer than F: no setting stops its writes, so clients must refuse it
}

// drill fails one group over, once all is well there, and returns when the new master grants locks.
func (s *scene) drill(kind Kind, g *Group) Result {
	s.awaitCalm(g)
	d := &drill{scene: s, kind: kind, g: g, old: g.Master()}
	_, lossesBefore := s.holder.state()
	ctx, stop := context.WithCancel(context.Background())
	var writing sync.WaitGroup // ends with ctx
	writing.Go(func() { d.write(ctx) })
	defer writing.Wait()
	defer stop()

	kind.play(d)
	s.history.Add(redlocktest.Record{Kind: redlocktest.Healed, Node: g.Name, Text: kind.Name})
	d.awaitRivals()
	_, losses := s.holder.state()
	return d.result(losses - lossesBefore)
}

// awaitCalm waits until the group is whole, its Sentinels know that, and every client has locks on all groups.
func (s *scene) awaitCalm(g *Group) {
	s.t.Helper()
	g.awaitWhole()
	if g.watch != nil {
		g.watch.awaitAgreement(s.t, []*Group{g}, s.Settings)
	}
	full := s.fullMargin()
	await(s.t, s.recovery()+time.Minute, "all have locks", func() error {
		held, _ := s.holder.state()
		if late, early := s.late.margin(), s.early.margin(); min(held, late, early) < full {
			return fmt.Errorf("margins: %d, %d and %d of %d", held, late, early, full)
		}
		return nil
	})
}

// fullMargin returns the margin of a lock that is on all groups.
func (r Run) fullMargin() int { return (r.Groups - 1) / 2 }

// strike notes the beginning of the fault. Call it before you do anything.
func (d *drill) strike(format string, args ...any) {
	d.say(format, args...)
	d.struck = time.Now()
	d.history.Add(redlocktest.Record{Kind: redlocktest.Fault, Node: d.g.Name, Text: d.kind.Name})
}

func (d *drill) say(format string, args ...any) { d.log.say(d.Name, d.g.Name+": "+format, args...) }

// awaitPromotion waits until a replica was promoted and the group's endpoint leads to it.
func (d *drill) awaitPromotion() *servers.Server {
	d.t.Helper()
	next := d.g.awaitPromotion(d.old)
	if d.promoted.IsZero() {
		d.wasPromoted()
	}
	d.say("%s is promoted", next.Addr())
	await(d.t, time.Minute, "the endpoint follows", func() error {
		if now := d.g.Master(); now != next {
			return errors.New("it leads to " + now.Addr())
		}
		return nil
	})
	d.found = time.Now()
	return next
}

// wasPromoted notes the time and restarts the second rival, so that it has no connection to the old master.
func (d *drill) wasPromoted() {
	d.promoted = time.Now()
	select {
	case d.rivals[1].again <- struct{}{}:
	default: // it was told already
	}
}

// awaitTakes waits until somebody got a lock by a call that began after the given time.
func (d *drill) awaitTakes(after time.Time) {
	d.t.Helper()
	await(d.t, d.recovery(), "a new lock", func() error {
		for _, t := range d.late.since(after) {
			if t.began.After(after) {
				return nil
			}
		}
		return errors.New("there is none")
	})
}

// awaitVote waits until the new master grants locks, or should have done so long ago. Two kinds of locks on it do not
// count. One was only replicated there: so the call must have begun after the old master took its last write. The other
// was only copied there by its holder, with the votes of other groups: such a copy adds no margin.
func (d *drill) awaitVote(next *servers.Server) {
	d.t.Helper()
	d.alone = time.Now() // there and back: the other one has just been told
	err := poll(2*d.recovery()+10*time.Second, func() error {
		if next != d.old {
			d.alone = d.lastWrite().Add(2 * writeEvery)
		}
		for _, t := range d.early.since(d.promoted) {
			if t.began.After(d.alone) && has(next, t.name) && d.early.margin() >= d.fullMargin() {
				return nil
			}
		}
		return errors.New("it has none that is new")
	})
	d.voted = time.Now()
	if err != nil {
		d.slow("%s: %s grants no locks; margin %d, nodes %+v", d.kind.Name, next.Addr(), d.early.margin(), d.early.pool.Stats().Nodes)
		return
	}
	d.say("%s grants locks", next.Addr())
}

// awaitRivals waits until the locks have expired that the new master may not know, and until each rival has then tried
// again for every lock that others believe they hold.
func (d *drill) awaitRivals() {
	d.t.Helper()
	time.Sleep(time.Until(d.alone.Add(d.TTL)))
	for _, r := range d.rivals {
		before := r.rounds.Load()
		await(d.t, time.Minute, "a rival has tried for all locks", func() error {
			if r.rounds.Load() < before+2 {
				return errors.New("not yet")
			}
			return nil
		})
	}
}

// writeEvery is the time between two writes to the old master.
const writeEvery = 50 * time.Millisecond

// write writes to the old master until ctx ends, to measure for how long it accepts writes.
func (d *drill) write(ctx context.Context) {
	c := redis.NewClient(&redis.Options{Addr: d.old.Addr(), MaxRetries: -1, DialTimeout: 200 * time.Millisecond,
		ReadTimeout: 200 * time.Millisecond, ContextTimeoutEnabled: true})
	defer c.Close()
	for ctx.Err() == nil {
		if c.Set(ctx, "drill", "", time.Minute).Err() == nil {
			d.wrote.Store(time.Now().UnixNano())
		}
		pause(ctx, writeEvery)
	}
}

// lastWrite returns the time at which the old master last accepted a write.
func (d *drill) lastWrite() time.Time { return time.Unix(0, d.wrote.Load()) }
