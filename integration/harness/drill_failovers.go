package harness

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

// The ways to fail a [Group] over, for a [Drill]. Each returns once the new master grants locks.
var (
	// SentinelFailovers need the topology [Sentinel].
	SentinelFailovers = []*Fault{
		timed("killed", (*masterChange).kill),
		timed("cut off", (*masterChange).cutOff),
		timed("frozen", (*masterChange).freeze),
		timed("lock unknown to the replicas", (*masterChange).loseLocks),
		timed("planned", (*masterChange).plan),
	}
	// ManualFailovers need [Standalone] nodes that are all replicated.
	ManualFailovers = []*Fault{
		timed("cut off, replaced at once", (*masterChange).cutOff),
		timed("replicas behind, replaced at once", (*masterChange).loseLocks),
		timed("promoted by hand", (*masterChange).promoteByHand),
		timed("there and back", (*masterChange).thereAndBack),
		timed("cut off, then frozen for long", (*masterChange).cutOffThenFreeze),
		timed("frozen for long, then cut off", (*masterChange).freezeThenCutOff),
	}
)

// FailoverTimes are the milestones of a failover, counted from the fault.
type FailoverTimes struct {
	Promoted time.Duration // a replica was seen to be a master
	Found    time.Duration // the endpoint led there
	Followed time.Duration // its replicas had copied its data; 0 unless it was promoted by hand
	Voted    time.Duration // it granted a lock
	OldWrote time.Duration // the old master took its last write; counted from Promoted
	Froze    bool          // the old master accepted connections, and did not answer them
}

// masterChange is one failover while it happens. Its times are on the history's clock.
type masterChange struct {
	*World
	group *Group
	old   *servers.Server

	began                  time.Time
	promoted, found, voted time.Duration
	followed               time.Duration
	alone                  time.Duration // from then on only the new master can have granted locks
	lastWrite              atomic.Int64  // that the old master took
	froze                  bool
	// overslept means that the old master was frozen for longer than F: no setting stops its
	// writes, so clients must refuse it.
	overslept bool
}

// writeEvery is the time between two writes to the old master.
const writeEvery = 50 * time.Millisecond

// timed returns a fault that notes its FailoverTimes in the contest's cost.
func timed(name string, play func(*masterChange)) *Fault {
	return &Fault{Name: name, Effect: failsOver, Needs: hasReplicas, Inject: func(w *World, s Step) (func() error, error) {
		h := &masterChange{World: w, group: w.Nodes[s.Nodes[0]].(*Group), old: s.Servers[0], began: time.Now()}
		ctx, stop := context.WithCancel(w.T.Context())
		var writing sync.WaitGroup // ends with ctx
		defer writing.Wait()
		defer stop()
		writing.Go(func() { h.write(ctx) })

		struck := w.History.Now()
		play(h)
		h.old.Rejoin()
		// Rivals try until the locks have expired that the new master may not know.
		time.Sleep(h.alone + w.TTL - w.History.Now())

		times := &FailoverTimes{Promoted: h.promoted - struck, Found: h.found - struck, Followed: max(0, h.followed-struck), Voted: h.voted - struck, Froze: h.froze}
		if h.group.Server() != h.old && !h.overslept {
			times.OldWrote = max(0, time.Duration(h.lastWrite.Load())-h.promoted)
		}
		w.contest.note(func() { w.contest.cost.FailoverTimes = times })
		return nil, nil
	}}
}

// kill ends the master. It comes back empty and believes that it is a master, until a Sentinel
// finds it.
func (h *masterChange) kill() {
	h.old.Kill()
	h.replace()
	// A new container may take longer than the vote, whose time is measured.
	var restarting sync.WaitGroup
	defer restarting.Wait()
	restarting.Go(h.old.Restart)
	h.awaitVote()
}

// freeze stops the master until it is replaced. Then it goes on as if nothing had happened, and
// clients with its address find a master.
func (h *masterChange) freeze() {
	h.old.Freeze()
	h.froze = true
	h.replace()
	h.old.Thaw()
	h.awaitVote()
}

// cutOff takes the replicas and the Sentinels from the master. It still serves the clients that
// reach it.
func (h *masterChange) cutOff() {
	h.old.CutOff()
	h.replace()
	h.awaitVote()
}

// loseLocks lets the master grant a lock that reaches no replica, and kills it.
func (h *masterChange) loseLocks() {
	h.old.CutOff()
	cut := h.History.Now()
	h.Await("the master grants a lock while it is cut off", func() error {
		if !slices.ContainsFunc(h.contest.takers, func(t *taker) bool { return h.contest.newest(t).began > cut }) {
			return errors.New("there is none")
		}
		return nil
	})
	h.old.Kill()
	h.replace()
	h.awaitVote()
	h.old.Restart()
}

// plan asks a Sentinel to fail over. The old master continues until it is told.
func (h *masterChange) plan() {
	require.NoError(h.T, h.group.sentinels.Commands[0].Failover(h.T.Context(), h.group.Name).Err())
	h.replace()
	h.awaitVote()
}

// promoteByHand promotes a replica, and tells the old master only later. The other replica stays
// with it, so it goes on taking writes.
func (h *masterChange) promoteByHand() {
	h.promote(h.group.Replicas()[0])
	time.Sleep(h.Failover * 7 / 10)
	h.repoint()
	h.awaitVote()
}

// thereAndBack is promoteByHand, followed by a failover back to the old master. That is still the
// same process, but its data is now a copy without the locks that it granted last. The rival asks
// nothing while the server is a replica, so its connection shows it none of that.
func (h *masterChange) thereAndBack() {
	h.promote(h.group.Replicas()[0])
	time.Sleep(h.Failover * 7 / 10)
	func() {
		h.contest.rivalTurn.Lock()
		defer h.contest.rivalTurn.Unlock()
		h.repoint()
		h.promote(h.old)
		h.repoint()
	}()
	h.awaitVote()
}

// cutOffThenFreeze wakes a master whose INFO shows how long its replicas have been silent. It still
// accepts writes until it counts them again, up to a second later.
func (h *masterChange) cutOffThenFreeze() {
	h.old.CutOff()
	time.Sleep(100 * time.Millisecond) // it reads what was on its way
	h.old.Freeze()
	h.wakeBesideSuccessor()
}

// freezeThenCutOff wakes a master in whose sockets acknowledgements wait. It takes them for new, so
// INFO shows no lag, and it accepts writes for another min-replicas-max-lag.
func (h *masterChange) freezeThenCutOff() {
	h.old.Freeze()
	time.Sleep(1500 * time.Millisecond) // replicas acknowledge once a second
	h.old.CutOff()
	h.wakeBesideSuccessor()
}

// wakeBesideSuccessor replaces the frozen master, takes a lock on the new one, and thaws the old
// one. A client that still has the old address asks for the same lock, for as long as the old
// master may accept writes.
func (h *masterChange) wakeBesideSuccessor() {
	h.froze = true
	h.replace()
	h.awaitVote()

	var oldURLs []string
	for _, n := range h.Nodes {
		oldURLs = append(oldURLs, n.(*Group).masterAt(h.began).URL())
	}
	current, stale := h.contest.open(fmt.Sprint("current-", h.voted), 0), h.Open(fmt.Sprint("stale-", h.voted), oldURLs)
	defer current.Close()
	defer stale.Close()
	ctx, cancel := context.WithTimeout(h.T.Context(), groupPatience)
	defer cancel()
	held, err := current.Lock(ctx, current.Pool, "contested")
	require.NoError(h.T, err, "the new master grants no lock to a new client")
	defer unlock(held)

	h.overslept = true
	h.old.Thaw()
	for end := time.Now().Add(h.group.maxLag + time.Second); time.Now().Before(end); time.Sleep(writeEvery) {
		if l, err := stale.TryLock(ctx, stale.Pool, "contested"); err == nil {
			l.Check() // the history shows both owners
			held.Check()
			unlock(l)
		}
	}
}

// replace returns once the endpoint leads to another master.
func (h *masterChange) replace() {
	if h.group.sentinels != nil {
		h.Await("a replica is promoted", func() error {
			for _, s := range h.group.except(h.old) {
				if info, _ := s.Replication(); info["role"] == "master" {
					return nil
				}
			}
			return errors.New("none is")
		})
	}
	h.promoted = h.History.Now()
	require.NoError(h.T, h.group.Replace(h.old))
	h.found = h.History.Now()
}

func (h *masterChange) promote(next *servers.Server) {
	h.promoted = h.History.Now()
	require.NoError(h.T, h.group.promote(next))
	h.found = h.History.Now()
}

// repoint makes the other members follow a master that was promoted by hand. It takes no writes
// until one has copied its data.
func (h *masterChange) repoint() {
	require.NoError(h.T, h.group.AwaitWhole())
	h.followed = h.History.Now()
}

// awaitVote waits until the new master grants a lease. Two kinds of lease on it do not count. One
// was only replicated there: so the call must have begun after the old master's last write. The
// other was copied there with the votes of other nodes: such a copy adds no margin.
func (h *masterChange) awaitVote() {
	next := h.group.Server()
	h.alone = h.History.Now()
	err := Poll(2*h.Recovery()+10*time.Second, func() error {
		if next != h.old {
			h.alone = max(h.promoted, time.Duration(h.lastWrite.Load())+2*writeEvery)
		}
		t := h.contest.takers[0]
		if l := h.contest.newest(t); l.began > h.alone && h.contest.onAllNodes(l.RecordedLock) &&
			next.Client().Exists(h.T.Context(), keyPrefix+l.Resources()[0]).Val() == 1 {
			return nil
		}
		return fmt.Errorf("the taker's nodes: %+v", t.Pool.Stats().Nodes)
	})
	require.NoError(h.T, err, "the new master grants no lock")
	h.voted = h.History.Now()
}

// write writes to the old master until ctx ends, to measure for how long it accepts writes.
func (h *masterChange) write(ctx context.Context) {
	c := redis.NewClient(&redis.Options{Addr: h.old.Addr(), MaxRetries: -1, DialTimeout: 200 * time.Millisecond, ReadTimeout: 200 * time.Millisecond})
	defer c.Close()
	for ; ctx.Err() == nil; Sleep(ctx, writeEvery) {
		if c.Set(ctx, protocol.Reserved+"drill", "", time.Minute).Err() == nil {
			h.lastWrite.Store(int64(h.History.Now()))
		}
	}
}
