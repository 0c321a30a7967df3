package sim

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Settings of a run, from the environment.
const (
	envSeed      = "SEED"      // of the first schedule; default 1
	envSchedules = "SCHEDULES" // how many; default 20
	envDuration  = "DURATION"  // go on for that long instead
	envTrace     = "TRACE"     // print what happened; 2: with every script call
	envClass     = "CLASS"     // schedules of this class or scenario alone
	envWorker    = "SIM_WORKER"
	envStep      = "SIM_STEP"
)

func number(env string, other uint64) uint64 {
	if n, err := strconv.ParseUint(os.Getenv(env), 10, 64); err == nil {
		return n
	}
	return other
}

// settings are the seeds to play, and for how long at most.
type settings struct {
	first, count uint64
	duration     time.Duration // 0: all of them
	class        class         // of these seeds, only those of a class or scenario; empty: all
}

func fromEnvironment(t *testing.T) settings {
	s := settings{first: number(envSeed, 1), count: number(envSchedules, 20), class: class(os.Getenv(envClass))}
	if d := os.Getenv(envDuration); d != "" {
		var err error
		s.duration, err = time.ParseDuration(d)
		require.NoError(t, err)
		s.count = 1 << 40
	}
	return s
}

// withClusters adds a schedule on a cluster for every ten others, or gives them a tenth of the
// time.
func (s settings) withClusters() []settings {
	const share = 10
	switch {
	case s.class == clustered:
		return []settings{{first: clusterSeeds + s.first%clusterSeeds, count: s.count, duration: s.duration}}
	case slices.ContainsFunc(clusterScenarios, func(c *scenario) bool { return c.name == s.class }):
		return []settings{{first: clusterSeeds + s.first%clusterSeeds, count: s.count, duration: s.duration, class: s.class}}
	case s.class != "" || s.first >= clusterSeeds || s.count < share:
		return []settings{s}
	}
	clusters := settings{first: clusterSeeds + s.first, count: s.count / share, duration: s.duration / share}
	s.duration -= clusters.duration
	return []settings{s, clusters}
}

// TestSimulation plays schedules on all processors. Each worker process uses one processor, because
// the steps of a goroutine must not depend on another schedule.
func TestSimulation(t *testing.T) {
	if os.Getenv(envTrace) != "" {
		// Run as in a worker, or the schedule would be another.
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
		warmUp(t)
		tr := &trace{scripts: number(envTrace, 1) > 1}
		o := play(t, number(envSeed, 1), tr)
		for _, l := range tr.lines {
			fmt.Println(l)
		}
		fmt.Print(o.Stats.Report(0, o.Found))
		require.Empty(t, o.Found)
		return
	}
	began := time.Now()
	stats := NewStats()
	var found []Violation
	for _, part := range fromEnvironment(t).withClusters() {
		more, broken := playAll(t, part, func(s *Stats, broken []Violation) {
			fmt.Printf("%8v  %7d schedules  %9d acquisitions  %d violations\n", time.Since(began).Round(time.Second),
				stats.Schedules+s.Schedules, stats.Acquired+s.Acquired, len(found)+len(broken))
		})
		stats.Add(more)
		found = append(found, broken...)
	}
	fmt.Print(stats.Report(time.Since(began), found))
	require.Empty(t, found)
	require.Positive(t, stats.Schedules, "no seed in the range has that class")
	require.Positive(t, stats.Acquired, "without a lock, nothing was checked")
	if stats.Schedules >= 100 && os.Getenv(envClass) == "" {
		require.Greater(t, stats.Followers, stats.Acquired/100, "followers are too rare to be checked")
	}
	fmt.Println("RESULT:", stats.Result())
}

// playAll spreads seeds over worker processes and calls tell every ten seconds.
func playAll(t *testing.T, s settings, tell func(*Stats, []Violation)) (*Stats, []Violation) {
	workers := min(uint64(runtime.GOMAXPROCS(0)), s.count)
	outcomes := make(chan outcome)
	var running sync.WaitGroup
	for i := range workers {
		running.Go(func() { worker(t, s, i, workers, outcomes) })
	}
	go func() { running.Wait(); close(outcomes) }()
	stats := NewStats()
	var found []Violation
	ticker := time.NewTicker(10 * time.Second)
	defer ticker.Stop()
	for {
		select {
		case o, ok := <-outcomes:
			if !ok {
				return stats, found
			}
			if o.Stats != nil {
				stats.Add(o.Stats)
			}
			for _, v := range o.Found {
				fmt.Println(v)
			}
			found = append(found, o.Found...)
		case <-ticker.C:
			tell(stats, found)
		}
	}
}

// stuckAfter is how long a schedule may take in real time. A schedule in which virtual time stands
// still never ends: that is a violation, too.
const stuckAfter = 10 * time.Minute

// worker plays every step-th seed. A schedule that ends its process is a violation, and another
// process goes on behind it.
func worker(t *testing.T, s settings, i, step uint64, outcomes chan<- outcome) {
	began, end := time.Now(), s.first+s.count
	for seed := s.first + i; seed < end; seed += step {
		rest := settings{first: seed, count: (end - seed + step - 1) / step, class: s.class}
		if s.duration > 0 {
			if rest.duration = s.duration - time.Since(began); rest.duration <= 0 {
				return
			}
		}
		err := playInProcess(t, rest, step, func(o outcome) { seed = o.Seed + step; outcomes <- o })
		if err == nil {
			return
		}
		for seed < end && s.class != "" && !newPlan(seed).is(s.class) {
			seed += step
		}
		outcomes <- outcome{Seed: seed, Found: []Violation{{Seed: seed, Rule: "did not end", Text: err.Error()}}}
	}
}

// playInProcess has a new process play s.count seeds that are step apart. It returns an error if
// that process fails.
func playInProcess(t *testing.T, s settings, step uint64, played func(outcome)) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	read, write, err := os.Pipe()
	if err != nil {
		t.Error(err)
		return nil
	}
	defer read.Close()
	cmd := exec.CommandContext(ctx, os.Args[0], "-test.run", "^TestWorker$", "-test.timeout", "0")
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1", "GODEBUG=asyncpreemptoff=1", envWorker+"=1", envSeed+"="+strconv.FormatUint(s.first, 10),
		envStep+"="+strconv.FormatUint(step, 10), envSchedules+"="+strconv.FormatUint(s.count, 10), envDuration+"="+s.duration.String(),
		envClass+"="+string(s.class))
	cmd.ExtraFiles = []*os.File{write}
	var said beginning
	cmd.Stdout, cmd.Stderr = &said, &said
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGQUIT) }
	if err := cmd.Start(); err != nil {
		t.Error(err)
		return nil
	}
	_ = write.Close()
	stuck := time.AfterFunc(stuckAfter, cancel)
	defer stuck.Stop()
	lines := bufio.NewScanner(read)
	lines.Buffer(nil, 16<<20)
	for lines.Scan() {
		stuck.Reset(stuckAfter)
		var o outcome
		if err := json.Unmarshal(lines.Bytes(), &o); err != nil {
			t.Error(err)
			return nil
		}
		played(o)
	}
	if err := cmd.Wait(); err != nil {
		return fmt.Errorf("%w\n%s", err, &said)
	}
	return nil
}

// beginning keeps the beginning of a process's output: the goroutine that went wrong comes first.
type beginning struct{ bytes.Buffer }

const enough = 4 << 10

func (t *beginning) Write(p []byte) (int, error) {
	_, _ = t.Buffer.Write(p[:min(len(p), max(0, enough-t.Len()))])
	return len(p), nil
}

// TestWorker is the other side of worker.
func TestWorker(t *testing.T) {
	if os.Getenv(envWorker) == "" {
		t.Skip("part of TestSimulation")
	}
	out := json.NewEncoder(os.NewFile(3, "outcomes"))
	step, count := number(envStep, 1), number(envSchedules, 1)
	duration, _ := time.ParseDuration(os.Getenv(envDuration))
	warmUp(t)
	began := time.Now()
	only := class(os.Getenv(envClass))
	for i := range count {
		if only != "" && !newPlan(number(envSeed, 1)+i*step).is(only) {
			continue
		}
		if duration > 0 && time.Since(began) > duration {
			return
		}
		require.NoError(t, out.Encode(play(t, number(envSeed, 1)+i*step, nil)))
	}
}
