package failover

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/redis/go-redis/v9/logging"
	"github.com/redlock/redlock/integration/servers"
)

func TestMain(m *testing.M) {
	// Runs wait most of the time, but each takes a tenth of a processor while its master is away. They are timed, so half stays idle.
	flag.Parse()
	_ = flag.Set("test.parallel", strconv.Itoa(5*runtime.NumCPU()))
	logging.Disable() // unreachable servers are expected here
	os.Exit(m.Run())
}

// short returns a run whose failovers take seconds.
func short(groups int, kinds ...Kind) Run {
	r := Run{Groups: groups, Kinds: kinds, Guard: 6 * time.Second, TTL: 6 * time.Second, Failover: 4 * time.Second, Late: time.Second}
	r.Settings = Settings{Replicas: 2, MinReplicas: 1, MaxLag: 2 * time.Second, DownAfter: 1500 * time.Millisecond, FailoverTimeout: 3 * time.Second}
	if groups > 1 { // several failovers follow each other
		r.Guard, r.TTL = 4*time.Second, 4*time.Second
	}
	return r
}

// long returns a run with the library's defaults, on servers with the settings that docs/operations.md asks for.
func long(groups int, kinds ...Kind) Run {
	r := Run{Groups: groups, Kinds: kinds, Guard: 30 * time.Second, TTL: 30 * time.Second, Failover: 15 * time.Second, Late: 5 * time.Second}
	r.Settings = Settings{Replicas: 2, MinReplicas: 1, MaxLag: 10 * time.Second, DownAfter: 5 * time.Second, FailoverTimeout: 10 * time.Second}
	return r
}

// keeping sets a TTL that is long enough for the holder to keep its lock through a failover.
func (r Run) keeping(ttl time.Duration) Run {
	r.TTL, r.Guard = ttl, ttl
	return r
}

// play runs all runs in parallel.
func play(t *testing.T, p servers.Provider, runs []Run) {
	log := NewLog(os.Stdout) // go test shows it if the test fails, or with -v
	t.Cleanup(log.Summary)
	for i, r := range runs {
		r.Name = fmt.Sprintf("%d/%d", r.Groups, i+1)
		t.Run(r.Name, func(t *testing.T) {
			t.Parallel()
			r.Play(t, log, servers.WithProvider(p))
		})
	}
}

func TestFailoverNeverMakesTwoOwners(t *testing.T) {
	t.Parallel()
	k := Kinds()
	var runs []Run
	for _, kind := range k[:9] { // the next test has the others
		runs = append(runs, short(1, kind))
	}
	runs = append(runs, short(1, k[0]).keeping(14*time.Second))
	runs = append(runs, short(3, k[1]), short(3, k[4], k[0]), short(3, k[2], k[3]), short(3, k[6], k[7]), short(3, k[8]))
	for _, p := range servers.Providers(t) {
		t.Run(string(p), func(t *testing.T) {
			if p == servers.Embedded {
				t.Skip("needs a real Redis")
			}
			servers.Start(t, 1, servers.WithProvider(p)).Server(0).NeedsMinReplicas(t)
			switch p {
			case servers.Containers:
				play(t, p, runs[:3]) // each server takes a second to start; what follows is its own doing alone
			default:
				play(t, p, runs)
			}
		})
	}
}

// With REDLOCK_TEST_DEFAULTS=1 it has the default settings, and takes two minutes.
func TestAnOldMasterThatWakesMakesNoSecondOwner(t *testing.T) {
	t.Parallel()
	p := servers.NeedsProcesses(t)
	run := short
	if os.Getenv("REDLOCK_TEST_DEFAULTS") != "" {
		run = long
	}
	play(t, p, []Run{run(1, Kinds()[9]), run(1, Kinds()[10])})
}

// TestManyFailovers is run by make failover.
func TestManyFailovers(t *testing.T) {
	n, _ := strconv.Atoi(os.Getenv("FAILOVERS"))
	if n == 0 {
		t.Skip("takes minutes: run make failover")
	}
	const each = 4 // failovers one after the other
	var byHand, bySentinel []Kind
	for i := range n {
		if k := Kinds()[i%len(Kinds())]; k.ByHand {
			byHand = append(byHand, k)
		} else {
			bySentinel = append(bySentinel, k)
		}
	}
	var runs []Run
	for _, groups := range []int{1, 3} {
		for _, kinds := range [][]Kind{bySentinel, byHand} {
			for some := range slices.Chunk(kinds, each) {
				r := long(groups, some...)
				if groups == 1 && len(runs)%2 == 1 {
					r = r.keeping(45 * time.Second)
				}
				runs = append(runs, r)
			}
		}
	}
	play(t, servers.Providers(t)[0], runs)
}
