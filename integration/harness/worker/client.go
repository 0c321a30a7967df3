// Package worker is the client process of the harness's lock workload. Its goroutines take locks in
// every way that the library offers, write to a store under them, and record all of it.
package worker

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/redlocktest"
)

// assignmentEnv is the environment variable with a client process's assignment.
const assignmentEnv = "REDLOCK_HARNESS_WORKER"

// Assignment is the configuration of a client process.
type Assignment struct {
	Name    string // in the history
	Index   int    // among the clients
	Run     int    // how many processes had that name before
	Library Library
	Nodes   []string
	Store   string // host:port
	History string // path
	Seed    uint64

	TTL, Guard, Failover time.Duration
	NodeTimeout          time.Duration // 0: the library's default
	RedsyncTimeout       time.Duration // redsync's node timeout

	Workers, Resources int
	// Held, if positive, makes the client a service: it keeps so many locks, and none of its calls
	// should fail.
	Held int
}

// Command returns a command that starts this program again, as a client. The program must call
// Main.
func (a Assignment) Command() *exec.Cmd {
	config, _ := json.Marshal(a) // it has only strings and numbers
	self, err := os.Executable()
	return &exec.Cmd{Path: self, Err: err, Env: append(os.Environ(), assignmentEnv+"="+string(config))}
}

// Tally counts a client's work so far. The client keeps printing it, as lines of JSON.
type Tally struct {
	Acquired, Failed, Lost, Writes, Refused int64

	Probed time.Duration // when its last successful probe began, on the history's clock
	Voting int           // how many nodes have a vote in its pool; 0 for another library
}

// Main returns at once, unless this process was started by [Assignment.Command]. Then it works as a
// client, and exits.
func Main() {
	config := os.Getenv(assignmentEnv)
	if config == "" {
		return
	}
	if err := client(config); err != nil {
		fmt.Fprintln(os.Stderr, "worker:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

// client is the main function of a client process. It works until SIGTERM, then gives back
// everything and ends.
func client(config string) error {
	var a Assignment
	if err := json.Unmarshal([]byte(config), &a); err != nil {
		return err
	}
	history, err := redlocktest.OpenHistory(a.History)
	if err != nil {
		return err
	}
	rec := history.Client(a.Name)
	lock, err := a.Library.open(a, rec)
	if err != nil {
		return err
	}
	records := redis.NewClient(&redis.Options{Addr: a.Store, PoolSize: 2 * a.Workers})
	c := &worker{a: a, now: history.Now, lock: lock, store: lock.store(records)}

	signal.Ignore(os.Interrupt) // only the harness reacts to Ctrl-C; it then ends its clients
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	work, done := context.WithCancel(ctx)
	var measuring, working sync.WaitGroup // they end with work and with ctx
	measuring.Go(func() { rec.MeasureDelay(work) })
	measuring.Go(func() { c.tell(work) })
	working.Go(func() { c.probe(ctx, rand.New(rand.NewPCG(a.Seed, uint64(a.Run*1000+999)))) })
	run := c.run
	if a.Held > 0 {
		run = c.serve
	}
	for i := range a.Workers {
		working.Go(func() { run(ctx, rand.New(rand.NewPCG(a.Seed, uint64(a.Run*1000+i)))) })
	}
	for i := range a.Held {
		working.Go(func() { c.keep(ctx, fmt.Sprintf("held:%s:%d", a.Name, i)) })
	}
	working.Wait()
	// close records that this client has ended. While servers are away, it cannot give back all
	// keys. These expire; if one does not, the harness finds it on the servers.
	_ = lock.close()
	done()
	measuring.Wait()
	_ = records.Close()
	return history.Close()
}

// worker is shared by the goroutines of a client process.
type worker struct {
	a     Assignment // this group is read-only
	now   func() time.Duration
	lock  locker
	store redlocktest.Store

	acquired, failed, lost, writes, refused, probed atomic.Int64
}

func (c *worker) tally() Tally {
	t := Tally{Acquired: c.acquired.Load(), Failed: c.failed.Load(), Lost: c.lost.Load(), Writes: c.writes.Load(), Refused: c.refused.Load(),
		Probed: time.Duration(c.probed.Load())}
	if ours, ok := c.lock.(*redlockLocker); ok {
		t.Voting = ours.voting()
	}
	return t
}

// tell prints the tally five times a second, and once at the end.
func (c *worker) tell(ctx context.Context) {
	out := json.NewEncoder(os.Stdout)
	tick := time.NewTicker(time.Second / 5)
	defer tick.Stop()
	for {
		_ = out.Encode(c.tally())
		select {
		case <-tick.C:
		case <-ctx.Done():
			_ = out.Encode(c.tally())
			return
		}
	}
}
