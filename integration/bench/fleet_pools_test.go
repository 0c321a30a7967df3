package bench

import (
	"crypto/tls"
	"math"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"
	redsyncredis "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

// fleet is many pools of one library. Each has its own connections, as if it were a process.
type fleet []member

type member struct {
	wait locker        // asks until its context ends
	try  locker        // asks once
	pool *redlock.Pool // nil with redsync
}

// fleetLibraries returns the libraries that onlyEnv selects.
func fleetLibraries(b testing.TB) []string {
	return slices.DeleteFunc([]string{redlockName, redsyncName}, func(name string) bool {
		return !selected(b, name)
	})
}

// forEachLibrary runs a sub-benchmark for each library, so that one's servers and pools have ended
// before the next starts. It returns the results of those that ran.
func forEachLibrary[T any](b *testing.B, run func(b *testing.B, library string) T) map[string]T {
	results := map[string]T{}
	for _, library := range fleetLibraries(b) {
		b.Run(library, func(b *testing.B) { results[library] = run(b, library) })
	}
	return results
}

// open returns n pools that have not connected yet. They are closed with the benchmark.
func (s site) open(b testing.TB, library string, n int) fleet {
	f := make(fleet, n)
	for i := range f {
		if library == redsyncName {
			f[i] = s.openRedsync(b)
		} else {
			f[i] = s.openRedlock(b)
		}
	}
	if library == redlockName { // in turns, closing would take minutes on overloaded servers
		b.Cleanup(func() { f.atOnce(func(_ int, m member) { _ = m.pool.Close() }) })
	}
	return f
}

func (s site) openRedlock(b testing.TB) member {
	var opts []redlock.Option
	if s.bestEffort {
		opts = append(opts, redlock.WithBestEffort())
	}
	p, err := redlock.Open(s.urls, opts...)
	require.NoError(b, err)
	return member{wait: ours(p.Lock), try: ours(p.TryLock), pool: p}
}

func (s site) openRedsync(b testing.TB) member {
	var pools []redsyncredis.Pool
	for _, u := range s.urls {
		o, err := redis.ParseURL(u)
		require.NoError(b, err)
		if o.TLSConfig != nil { // so that its handshakes cost what ours do
			o.TLSConfig.CurvePreferences = []tls.CurveID{tls.X25519MLKEM768, tls.X25519}
		}
		c := redis.NewClient(o)
		b.Cleanup(func() { _ = c.Close() })
		pools = append(pools, goredis.NewPool(c))
	}
	rs, expiry := redsync.New(pools...), redsync.WithExpiry(defaultTTL)
	return member{
		wait: redsyncLocker(rs, expiry, redsync.WithTries(math.MaxInt)),
		try:  redsyncLocker(rs, expiry, redsync.WithTries(1)),
	}
}

// connect makes one pair with each pool, spread over at least d, so that their timers are out of
// step. It returns once each has all its nodes.
func (f fleet) connect(b testing.TB, d time.Duration) {
	began := time.Now()
	for i, resource := range freeResources(len(f)) {
		time.Sleep(time.Until(began.Add(f.share(i, d))))
		require.NoError(b, pair(f[i].wait, resource))
	}
	for _, m := range f {
		if m.pool != nil {
			awaitAllNodes(b, m.pool)
		}
	}
}

// share returns when it is the turn of pool i, if all turns are spread evenly over d.
func (f fleet) share(i int, d time.Duration) time.Duration {
	return d * time.Duration(i) / time.Duration(len(f))
}

// atOnce calls do for all pools at the same instant, and returns once all calls have.
func (f fleet) atOnce(do func(i int, m member)) {
	begin := make(chan struct{})
	var calls sync.WaitGroup
	for i, m := range f {
		calls.Go(func() {
			<-begin
			do(i, m)
		})
	}
	close(begin)
	calls.Wait()
}
