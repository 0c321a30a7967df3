package drill

import (
	"context"
	"sync"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
)

const (
	watchInterval = 100 * time.Millisecond
	// leastStall is the shortest wait for a quorum that counts as an outage of the services. A busy
	// machine causes waits of a second by itself.
	leastStall = 2 * time.Second
)

// watchedPool is a pool with the services' settings.
type watchedPool interface {
	Ready(context.Context) error
	Stats() redlock.Stats
}

// watch measures what a scenario's faults do to guarded services. The drill's own clients cannot
// tell, because their restart delay is shorter. Ready takes none of the services' locks.
type watch struct {
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu          sync.Mutex // guards the fields below
	longestWait time.Duration
	lacksVote   bool      // at the last look, a node had no vote
	since       time.Time // the beginning of that lack, or of a later repair
	recovery    time.Duration
}

// startWatch runs two goroutines, because Ready blocks in an outage. stop ends them.
func startWatch(ctx context.Context, pool watchedPool) *watch {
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
			w.noteWait(time.Since(began))
		})
	})
	w.running.Go(func() { repeat(func() { w.noteVotes(cli.DescribeVotes(pool.Stats().Nodes) == "") }) })
	return w
}

func (w *watch) noteWait(d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.longestWait = max(w.longestWait, d)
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
	got := &impact{Locking: lockingUnknown, LongestWait: secondsOf(w.longestWait)}
	if recovered {
		w.noteVotes(true)
		got.Locking, got.Recovery = lockingContinued, secondsOf(w.recovery)
	}
	if w.longestWait >= leastStall {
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
	s.watch = startWatch(s.ctx, s.servicesPool)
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
		return got
	case s.unconfirmed: // there may have been nothing to bear
		return &impact{Locking: lockingUnknown}
	}
	return &impact{Locking: lockingUntouched}
}
