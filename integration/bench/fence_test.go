package bench

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// peerEnv is the environment variable with the nodes' URLs for the process that BenchmarkFences starts.
const peerEnv = "REDLOCK_BENCH_PEER"

// counted returns the line in which the other process reports its counts.
func counted(acquired, raised uint64) string { return fmt.Sprintf("counted %d %d", acquired, raised) }

// contend makes 64 callers lock and unlock 64 resources at random for a while. It returns the number of locks, and how
// many of them took a second round trip for their fence.
func contend(b *testing.B, urls []string) (acquired, raised uint64) {
	p, l := newRedlock(b, urls)
	before := p.Stats()
	stop := time.Now().Add(5 * time.Second)
	var wg sync.WaitGroup
	for range 64 {
		wg.Go(func() {
			for time.Now().Before(stop) {
				unlock, err := l.lock(context.Background(), fmt.Sprint("fence-", rand.N(64)))
				if err == nil {
					_ = unlock()
				}
			}
		})
	}
	wg.Wait()
	after := p.Stats()
	require.Greater(b, after.Acquired, before.Acquired, "no caller got a lock")
	return after.Acquired - before.Acquired, after.FencesRaised - before.FencesRaised
}

// BenchmarkFences measures how often the nodes answer different fences. Two processes with 64 callers each use the same
// 64 resources.
func BenchmarkFences(b *testing.B) {
	set := startNodes(b)
	peer := exec.Command(os.Args[0], "-test.benchtime=1x")
	peer.Env = append(os.Environ(), peerEnv+"="+strings.Join(set.URLs(), " "))
	var out bytes.Buffer
	peer.Stdout, peer.Stderr = &out, os.Stderr
	require.NoError(b, peer.Start())
	acquired, raised := contend(b, set.URLs())
	require.NoError(b, peer.Wait())
	var theirs, theirsRaised uint64
	_, err := fmt.Sscanf(out.String()[strings.Index(out.String(), "counted"):], "counted %d %d", &theirs, &theirsRaised)
	require.NoError(b, err, out.String())
	fmt.Printf("\ntwo processes, 64 callers each on 64 resources: %d locks, %d second round trips\n", acquired+theirs, raised+theirsRaised)
	b.ReportMetric(100*float64(raised+theirsRaised)/float64(acquired+theirs), "%second_trips")
}
