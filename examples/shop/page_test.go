package shop

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const renderTime = 200 * time.Millisecond

// crowd arrives while the first rebuild runs.
var crowd = load{requests: 1500, every: 100 * time.Microsecond, timeout: time.Second}

// site is the pages of three instances, with an empty cache.
type site struct {
	t        *testing.T
	cache    *redlocktest.Node
	pages    []Pages
	rebuilds atomic.Int64
}

// newSite calls render with the number of the rebuild, from 1 on.
func newSite(t *testing.T, pools []*redlock.Pool, render func(ctx context.Context, rebuild int64) error) *site {
	s := &site{t: t, cache: redlocktest.Start(t, 1).Node(0)}
	for _, pool := range pools {
		s.pages = append(s.pages, Pages{Pool: pool, Cache: s.cache.Client(), Timeout: 400 * time.Millisecond,
			Render: func(ctx context.Context, name string) (string, error) {
				return "all about " + name, render(ctx, s.rebuilds.Add(1))
			}})
	}
	return s
}

func renders(ctx context.Context, _ int64) error { return work(ctx, renderTime) }

func (s *site) read(ctx context.Context, i int) error {
	page, err := s.pages[i%len(s.pages)].Get(ctx, "kettles")
	if err == nil {
		assert.Equal(s.t, "all about kettles", page)
	}
	return err
}

func TestACrowdCausesOneRebuild(t *testing.T) {
	onInstances(t, func(t *testing.T, pools []*redlock.Pool) {
		s, began := newSite(t, pools, renders), time.Now()
		inTime, _ := crowd.run(t, s.read)
		require.Equal(t, crowd.requests, inTime)
		require.Less(t, time.Since(began), renderTime*3/2, "the readers have passed one by one")
		require.EqualValues(t, 1, s.rebuilds.Load())
	})
}

func TestAFailedRebuildFailsOnlyItsCaller(t *testing.T) {
	for name, takes := range map[string]time.Duration{"an error": renderTime, "a timeout": time.Hour} {
		t.Run(name, func(t *testing.T) {
			onInstances(t, func(t *testing.T, pools []*redlock.Pool) {
				s := newSite(t, pools, func(ctx context.Context, rebuild int64) error {
					if rebuild == 1 {
						return errors.Join(work(ctx, takes), errors.New("no database"))
					}
					return renders(ctx, rebuild)
				})
				_, failures := load{requests: 300, every: 500 * time.Microsecond, timeout: time.Second}.run(t, s.read)
				require.Equal(t, 1, len(failures))
				require.ErrorContains(t, failures[0], "no database")
				require.EqualValues(t, 2, s.rebuilds.Load())
			})
		})
	}
}

func TestAPageThatAlwaysFailsIsRebuiltFewTimes(t *testing.T) {
	onInstances(t, func(t *testing.T, pools []*redlock.Pool) {
		s := newSite(t, pools, func(ctx context.Context, _ int64) error {
			return errors.Join(work(ctx, renderTime), errors.New("no database"))
		})
		_, failures := load{requests: 60, every: time.Millisecond, timeout: time.Hour}.run(t, s.read)
		require.LessOrEqual(t, s.rebuilds.Load(), int64(5))
		require.ErrorIs(t, errors.Join(failures...), ErrNoPage)
	})
}

func TestARebuildOutlastsItsCaller(t *testing.T) {
	onInstances(t, func(t *testing.T, pools []*redlock.Pool) {
		request, leave := context.WithCancel(t.Context())
		defer leave()
		s := newSite(t, pools, func(ctx context.Context, _ int64) error { leave(); return work(ctx, 3*time.Second) })
		s.pages[0].Timeout = 5 * time.Second
		require.NoError(t, s.read(request, 0))
		require.NoError(t, s.read(t.Context(), 1))
		require.EqualValues(t, 1, s.rebuilds.Load())
	})
}

func TestARebuildLooksAtTheCacheFirst(t *testing.T) {
	onInstances(t, func(t *testing.T, pools []*redlock.Pool) {
		s := newSite(t, pools, renders)
		// The page arrives after the first look, while the lock is being taken.
		time.AfterFunc(100*time.Microsecond, func() { s.cache.Set("page:kettles", "all about kettles", time.Minute) })
		require.NoError(t, s.read(t.Context(), 0))
		require.Zero(t, s.rebuilds.Load())
	})
}

func TestAPageThatIsDoneAtItsTimeoutIsCached(t *testing.T) {
	onInstances(t, func(t *testing.T, pools []*redlock.Pool) {
		s := newSite(t, pools, func(ctx context.Context, _ int64) error { <-ctx.Done(); return nil })
		require.NoError(t, s.read(t.Context(), 0))
		require.NoError(t, s.read(t.Context(), 1))
		require.EqualValues(t, 1, s.rebuilds.Load())
	})
}

func TestAFullCacheDoesNotFailTheRebuild(t *testing.T) {
	onInstances(t, func(t *testing.T, pools []*redlock.Pool) {
		s := newSite(t, pools, renders)
		s.cache.Fail(redlocktest.OOM, "set")
		require.NoError(t, s.read(t.Context(), 0))
		requireFree(t, pools[1], "rebuild:kettles")
	})
}

func TestACrashBlocksAPageOnlyBriefly(t *testing.T) {
	onInstances(t, func(t *testing.T, pools []*redlock.Pool) {
		thaw := make(chan struct{})
		s := newSite(t, pools, func(ctx context.Context, rebuild int64) error {
			if rebuild == 1 {
				<-thaw
			}
			return renders(ctx, rebuild)
		})
		var first sync.WaitGroup
		defer first.Wait()
		defer close(thaw)
		first.Go(func() { _ = s.read(t.Context(), 0) })
		time.Sleep(renderTime)
		_ = pools[0].Close() // like a crash, it leaves the lock to expire
		began := time.Now()
		require.NoError(t, s.read(t.Context(), 1))
		require.Less(t, time.Since(began), 3*time.Second)
	})
}

// The instance that is shut down has the rebuild, and a third of the waiting readers and buyers.
func TestADeployFailsNoRequestOfOtherInstances(t *testing.T) {
	onInstances(t, func(t *testing.T, pools []*redlock.Pool) {
		s, w := newSite(t, pools, renders), newWarehouse(100)
		var deploy sync.WaitGroup
		deploy.Go(func() {
			time.Sleep(renderTime / 2)
			ctx, cancel := context.WithTimeout(t.Context(), renderTime)
			defer cancel()
			assert.NoError(t, pools[0].Shutdown(ctx))
		})
		load{requests: 60, every: 5 * time.Millisecond, timeout: time.Second}.run(t, func(ctx context.Context, i int) (err error) {
			if i%4 == 3 {
				err = Buy(ctx, pools[i%3], w, order(i))
			} else {
				err = s.read(ctx, i)
			}
			if i%3 != 0 || !errors.Is(err, redlock.ErrClosed) {
				assert.NoError(t, err, "request %d", i)
			}
			return err
		})
		deploy.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.NoError(t, pools[1].Shutdown(ctx), "a request has left a lock behind")
		require.EqualValues(t, 1, s.rebuilds.Load())
	})
}
