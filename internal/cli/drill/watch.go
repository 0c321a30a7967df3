package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/hook"
	"github.com/redlock/redlock/internal/reason"
)

const (
	watchInterval = 100 * time.Millisecond
	// leastStall is the shortest silence that counts as an outage. A busy machine causes waits of a
	// second by itself, but no refusals.
	leastStall = 2 * time.Second
)

// watchedPool is a pool with the services' settings, which stands in for them.
type watchedPool interface {
	Ready(context.Context) error
	Stats() redlock.Stats
	noVote(node int) error
}

// realPool is the watchedPool of a drill.
type realPool struct{ *redlock.Pool }

func (p realPool) noVote(node int) error { return hook.Library.NoVote(p.Pool, node) }

// watch measures what a scenario's faults do to guarded services. The scenario's clients cannot
// tell, because their restart delay is shorter. Ready takes none of the services' locks.
type watch struct {
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu          sync.Mutex // guards the fields below
	longestWait time.Duration
	wasReady    bool      // so a node without a vote has lost it, and is not merely connecting
	refusal     string    // the first reason for which the nodes refused a quorum
	lacksVote   bool      // at the last look, a node had no vote
	since       time.Time // the beginning of that lack, or of a later repair
	recovery    time.Duration
}

// startWatch runs two goroutines, because Ready blocks in an outage. stop ends them. spare is how
// many nodes the pool can do without.
func startWatch(ctx context.Context, pool watchedPool, spare int) *watch {
	w := &watch{}
	ctx, w.cancel = context.WithCancel(ctx)
	repeat := func(f func()) {
		for ctx.Err() == nil {
			f()
			select {
			case <-time.After(watchInterval):
			case <-ctx.Done():
			}
		}
	}
	w.running.Go(func() {
		var began time.Time
		var err error // ErrSettings comes at once, and the wait goes on
		repeat(func() {
			if err == nil { // a pause of our own process since the last call is no wait
				began = time.Now()
			}
			err = pool.Ready(ctx)
			w.noteWait(time.Since(began), err == nil)
		})
	})
	w.running.Go(func() {
		repeat(func() {
			wasReady := w.hasBeenReady()
			nodes := pool.Stats().Nodes
			w.noteVotes(cli.DescribeVotes(nodes) == "")
			if why := refusals(pool, nodes); wasReady && len(why) > spare {
				w.noteRefusal(why[0])
			}
		})
	})
	return w
}

// refusals returns the reason of each node that answers, but does not vote.
func refusals(pool watchedPool, nodes []redlock.NodeStats) (all []string) {
	for i, n := range nodes {
		why := pool.noVote(i)
		if wait := (reason.Wait{}); errors.As(why, &wait) {
			why = reason.Text(wait.Cause) // its time will have passed
		}
		if n.Connected && n.Down == "" && why != nil {
			all = append(all, fmt.Sprintf("node %d: %s", i+1, cli.Reason(why)))
		}
	}
	return all
}

func (w *watch) noteWait(d time.Duration, ready bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.longestWait, w.wasReady = max(w.longestWait, d), w.wasReady || ready
}

func (w *watch) hasBeenReady() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.wasReady
}

func (w *watch) noteRefusal(why string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.refusal = cmp.Or(w.refusal, why)
}

// noteVotes records whether all nodes vote now.
func (w *watch) noteVotes(all bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case all && w.lacksVote:
		w.recovery = max(w.recovery, time.Since(w.since))
	case !all && !w.lacksVote:
		w.since = time.Now()
	}
	w.lacksVote = !all
}

// noteRepair must be called before a server is started. A recovery counts from then, because the
// user's command may return only when it is over. w may be nil.
func (w *watch) noteRepair() {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.since = time.Now()
}

// stop ends the watch, and returns what it has seen. recovered says that all nodes vote for the
// services again. If they do not, an outage may still be beginning.
func (w *watch) stop(recovered bool) *impact {
	w.cancel()
	w.running.Wait()
	got := &impact{Locking: lockingUnknown, Refusal: w.refusal, LongestWait: secondsOf(w.longestWait)}
	if recovered {
		w.noteVotes(true)
		got.Locking, got.Recovery = lockingContinued, secondsOf(w.recovery)
	}
	if w.longestWait >= leastStall || w.refusal != "" {
		got.Locking = lockingStalled
	}
	return got
}

// watchServices starts the scenario's watch, if the services are guarded.
func (s *scenarioRun) watchServices() (err error) {
	if !s.pace.services.areGuarded() {
		return nil
	}
	if s.servicesPool, err = s.pace.services.newPool(); err != nil {
		return err
	}
	s.watch = startWatch(s.ctx, realPool{s.servicesPool}, s.pace.services.spareNodes())
	return nil
}

// impactOnServices ends the watch. It returns nil on embedded nodes, which have no services.
func (s *scenarioRun) impactOnServices(faults []playedFault) *impact {
	got := &impact{Locking: lockingUnknown}
	if s.watch != nil {
		got = s.watch.stop(!s.pace.recovering)
		_ = s.servicesPool.Close()
	}
	switch {
	case s.pace.services == nil:
		return nil
	case reachServers(faults), got.Locking == lockingStalled:
	case s.unconfirmed: // there may have been nothing to bear
		got = &impact{Locking: lockingUnknown}
	default:
		got = &impact{Locking: lockingUntouched}
	}
	got.hasStandIn = s.pace.services.areGuarded()
	return got
}
