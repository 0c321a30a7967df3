package harness

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/harness/judge"
	"github.com/redlock/redlock/redlocktest"
)

const (
	hosts    = 3
	keptEach = 2 // locks that each host holds from start to end
	// jobOnce is for how long a job's hold stays: no longer than any key may after its release.
	jobOnce = 3 * time.Second

	newPoolEvery = 500 * time.Millisecond
	cronEvery    = 1500 * time.Millisecond

	jobPrefix     = "job-"
	cronPrefix    = "cron-"
	newPoolPrefix = judge.ProbePrefix + "new-"
)

// Everyday is the workload of a company whose locks are nearly always free, so that each error and
// each refusal needs an explanation. It sets no timing, and needs servers with [WithAccount]. Use a
// new one for each run.
//
//   - Three hosts have a running pool each. The second spells the addresses differently, and the
//     third lists them in reverse.
//   - Each holds locks from start to end, and keeps making its share of the kinds of call, on
//     resources that nobody else wants.
//   - All three keep starting the same job at the same time, by Do with WithOnce and by "redlock
//     run -E 0 --once".
//   - New pools come and go, each with one call.
//   - redsync does the same as far as it can, on the same servers. Take it out of the evidence by
//     Split([Redsync]).
type Everyday struct {
	Command    string // the path of redlock
	BestEffort bool

	w       *World // this group is set by Start, then read-only
	hosts   [hosts]*Client
	stop    context.CancelFunc
	working sync.WaitGroup // ends with stop

	mu        sync.Mutex               // guards the fields below
	rotations int                      // of the password
	served    map[string]time.Duration // by caller: when its last successful call began
}

// everyCall has each kind of call for a lock.
var everyCall = []struct {
	name string
	call func(ctx context.Context, c *Client, resource string) (*redlocktest.RecordedLock, error)
}{
	{"TryLock-plain", func(ctx context.Context, c *Client, r string) (*redlocktest.RecordedLock, error) {
		return c.TryLock(ctx, c.Pool, r)
	}},
	{"Lock-WithMaxWait", func(ctx context.Context, c *Client, r string) (*redlocktest.RecordedLock, error) {
		return c.Lock(ctx, c.Pool, r, redlock.WithMaxWait(500*time.Millisecond))
	}},
	{"Lock-WithTimeout", func(ctx context.Context, c *Client, r string) (*redlocktest.RecordedLock, error) {
		ctx, cancel := context.WithTimeout(ctx, c.w.everyday.callTimeout())
		defer cancel()
		return c.Lock(ctx, c.Pool, r)
	}},
	{"Lock-WithFair", func(ctx context.Context, c *Client, r string) (*redlocktest.RecordedLock, error) {
		return c.Lock(ctx, c.Pool, r, redlock.WithFair(), redlock.WithMaxWait(0))
	}},
	{"TryRLock", func(ctx context.Context, c *Client, r string) (*redlocktest.RecordedLock, error) {
		return c.TryRLock(ctx, c.Pool, r)
	}},
	{"TryLock-after-TryRLock", func(ctx context.Context, c *Client, r string) (*redlocktest.RecordedLock, error) {
		if l, err := c.TryRLock(ctx, c.Pool, r); err == nil {
			unlock(l)
		}
		return c.TryLock(ctx, c.Pool, r)
	}},
	{"TryMultiLock", func(ctx context.Context, c *Client, r string) (*redlocktest.RecordedLock, error) {
		return c.TryMultiLock(ctx, c.Pool, []string{r + "-a", r + "-b"})
	}},
	{"TryLock-WithPermits-1", func(ctx context.Context, c *Client, r string) (*redlocktest.RecordedLock, error) {
		return c.TryLock(ctx, c.Pool, r, redlock.WithPermits(1))
	}},
	{"TryLock-WithPermits-2", func(ctx context.Context, c *Client, r string) (*redlocktest.RecordedLock, error) {
		return c.TryLock(ctx, c.Pool, r, redlock.WithPermits(2))
	}},
}

// Start implements [Workload].
func (d *Everyday) Start(w *World) {
	var running context.Context
	running, d.stop = context.WithCancel(w.T.Context())
	d.w, d.served, w.everyday = w, map[string]time.Duration{}, d
	for node := range w.Nodes {
		d.working.Go(func() { w.takePulse(running, node) })
	}
	opts := d.options()
	if _, ok := w.Nodes[0].(*slotNode); ok {
		opts = append(opts, redlock.WithClusterVotes(len(w.Nodes)))
	}
	for h := range hosts {
		d.hosts[h] = w.Attach(fmt.Sprint("host-", h), d.connect(h), opts...)
		for i := range keptEach {
			d.working.Go(func() { keep(running, d.hosts[h], fmt.Sprint("kept-", h, "-", i)) })
		}
		d.repeat(running, "", 5*tick, func(context.Context, int) error { d.noteWaits(d.hosts[h], h); return nil })
	}
	for i, kind := range everyCall {
		d.repeat(running, kind.name, tick, func(ctx context.Context, _ int) error {
			return unlocked(kind.call(ctx, d.hosts[i%hosts], judge.ProbePrefix+kind.name))
		})
	}
	d.repeat(running, "Do", tick, onAllHosts(d.doOnce))
	d.repeat(running, "redlock run", cronEvery, onAllHosts(d.runOnce))
	d.repeat(running, "new pools", newPoolEvery, d.comeAndGo)
	d.startRedsync(running)
}

// Resources returns how the names of its resources begin, one for each kind of call.
func (d *Everyday) Resources() []string {
	names := []string{jobPrefix, cronPrefix, newPoolPrefix}
	for _, kind := range everyCall {
		names = append(names, judge.ProbePrefix+kind.name)
	}
	return names
}

// Ready returns nil if each of our callers has had a lock.
func (d *Everyday) Ready(since time.Duration) (err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for caller, at := range d.served {
		if at < since {
			err = errors.Join(err, fmt.Errorf("%s: no success", caller))
		}
	}
	return err
}

// Stop implements [Workload].
func (d *Everyday) Stop() {
	d.stop()
	d.working.Wait()
}

func (d *Everyday) String() string {
	return "three hosts with every kind of call, new pools and cron jobs"
}

// repeat makes numbered calls until running ends, which does not cancel them. Ready waits for a
// caller that has a name.
func (d *Everyday) repeat(running context.Context, caller string, pause time.Duration, call func(ctx context.Context, n int) error) {
	served := func(at time.Duration) {
		d.mu.Lock()
		defer d.mu.Unlock()
		if caller != "" {
			d.served[caller] = at
		}
	}
	served(0)
	d.working.Go(func() {
		for n := 0; Sleep(running, pause/2+rand.N(pause)); n++ {
			if began := d.w.History.Now(); call(context.WithoutCancel(running), n) == nil {
				served(began)
			}
		}
	})
}

// callTimeout returns the deadline of a call that has one. It ends within the longer stalls, except
// where our calls are to outlast those as redsync's do, which have no deadline.
func (d *Everyday) callTimeout() time.Duration {
	if d.BestEffort {
		return 5 * time.Second
	}
	return 500 * time.Millisecond
}

func (d *Everyday) options() []redlock.Option {
	if d.BestEffort {
		return []redlock.Option{redlock.WithBestEffort()}
	}
	return nil
}

// keep holds a lock until running ends.
func keep(running context.Context, c *Client, resource string) {
	if l, err := c.Lock(running, c.Pool, resource); err == nil {
		<-running.Done()
		unlock(l)
	}
}

// noteWaits records each node that waits for its vote in a client's pool.
func (d *Everyday) noteWaits(c *Client, host int) {
	order := d.order(host)
	for i, n := range c.Pool.Stats().Nodes {
		if n.VotesIn > 0 {
			c.Add(redlocktest.Record{Kind: redlocktest.NodeEvent, Node: judge.NodeName(order[i]), Text: judge.NodeWaits + n.NoVote})
		}
	}
}

// comeAndGo is a process that makes one call.
func (d *Everyday) comeAndGo(ctx context.Context, n int) error {
	host, kind := n%hosts, everyCall[n/hosts%len(everyCall)]
	c := d.w.Open("newcomer", d.urls(host), d.options()...)
	defer c.Close()
	defer d.noteWaits(c, host)
	return unlocked(kind.call(ctx, c, fmt.Sprint(newPoolPrefix, kind.name, "-", n)))
}

// onAllHosts returns a call that starts a job on all hosts at once. It succeeds if each has run the
// job or left it to another.
func onAllHosts(job func(ctx context.Context, host, n int) error) func(context.Context, int) error {
	return func(ctx context.Context, n int) error {
		return concurrently(hosts, func(host int) error { return job(ctx, host, n) })
	}
}

// doOnce is a scheduled job in a running pool.
func (d *Everyday) doOnce(ctx context.Context, host, n int) error {
	c, resource, began := d.hosts[host], fmt.Sprint(jobPrefix, n), d.w.History.Now()
	ran := false
	err := c.Pool.Do(ctx, resource, func(ctx context.Context) error {
		ran = true
		d.recordRun(c.Recorder, resource, began, redlock.FromContext(ctx).Fence())
		return nil
	}, redlock.WithOnce(jobOnce), redlock.WithMaxWait(0))
	if ran {
		return err
	}
	c.Add(redlocktest.Record{Kind: redlocktest.Failed, Resources: []string{resource}, Began: began, Text: err.Error()})
	if errors.Is(err, redlock.ErrHeld) {
		return nil
	}
	return err
}

// runOnce is a cron job. With -E 0, a refusal is a success in which the job has not run.
func (d *Everyday) runOnce(ctx context.Context, host, n int) error {
	rec, resource, began := d.w.History.Client(fmt.Sprint("cron-", host)), fmt.Sprint(cronPrefix, n), d.w.History.Now()
	defer rec.Add(redlocktest.Record{Kind: redlocktest.ClientEnded})
	ctx, cancel := context.WithTimeout(ctx, 3*d.w.Recovery())
	defer cancel()
	// Without --wait, the command gives up after two thirds of its hold. Ours is so short that this
	// would be within the longest stall.
	args := []string{"run", "-E", "0", "--once", jobOnce.String(), "--wait", "0"}
	if d.BestEffort {
		args = append(args, "--best-effort")
	}
	cmd := exec.CommandContext(ctx, d.Command, append(args, resource, "--", "printenv", "REDLOCK_FENCE")...)
	var stderr strings.Builder
	cmd.Env, cmd.Stderr = append(os.Environ(), "REDLOCK_NODES="+strings.Join(d.urls(host), ",")), &stderr
	out, err := cmd.Output()

	var fence uint64
	if _, unread := fmt.Sscan(string(out), &fence); unread == nil {
		d.recordRun(rec, resource, began, fence)
		return err
	}
	text := judge.Refusal + ", by exit code 0"
	if err != nil {
		text = fmt.Sprintf("%v: %s", err, &stderr)
	}
	rec.Add(redlocktest.Record{Kind: redlocktest.Failed, Resources: []string{resource}, Began: began, Text: text})
	return err
}

// recordRun records a job as a hold without a duration.
func (d *Everyday) recordRun(rec *redlocktest.Recorder, resource string, began time.Duration, fence uint64) {
	now := d.w.History.Now()
	for _, kind := range []redlocktest.Kind{redlocktest.Acquired, redlocktest.Releasing, redlocktest.Released} {
		rec.Add(redlocktest.Record{
			Kind: kind, At: now, Began: began, Deadline: now + jobOnce*9/10, Hold: resource + " of " + rec.Name(), Resources: []string{resource}, Fence: fence,
		})
	}
}

// unlocked releases the result of a call, and returns the call's error.
func unlocked(l *redlocktest.RecordedLock, err error) error {
	if err == nil {
		unlock(l)
	}
	return err
}
