package shop

import (
	"context"
	"errors"
	"log"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
)

// Pages is a cache of pages that are expensive to render.
type Pages struct {
	Pool  *redlock.Pool
	Cache redis.Cmdable
	// Render builds a page, and writes nothing.
	Render func(ctx context.Context, name string) (string, error)
	// Timeout limits Render. Below half of a request's time, it leaves time for a second rebuild.
	Timeout time.Duration
}

// ErrNoPage means that the rebuilds of other callers have failed.
var ErrNoPage = errors.New("the page could not be rebuilt")

// Get returns a page. If the page has expired, one caller rebuilds it, and the others wait.
func (p Pages) Get(ctx context.Context, name string) (string, error) {
	ttl := redlock.WithTTL(2 * time.Second) // a crash blocks the page for this long
	for attempt := 0; ; attempt++ {
		page, err := p.Cache.Get(ctx, "page:"+name).Result()
		if !errors.Is(err, redis.Nil) {
			return page, err
		}
		if attempt == 3 {
			return "", ErrNoPage
		}
		// The first attempt does not wait. Later ones must, or the read locks keep them all out.
		wait := redlock.WithMaxWait(time.Duration(attempt) * 50 * time.Millisecond)
		err = p.Pool.Do(ctx, "rebuild:"+name, func(ctx context.Context) (err error) {
			page, err = p.rebuild(ctx, name)
			return redlock.NoPendingWrite(err) // so the next rebuild begins at once
		}, ttl, wait, redlock.WithRunToCompletion())
		if !errors.Is(err, redlock.ErrHeld) {
			return page, err
		}
		// All waiters get their read locks together, when the rebuild has ended.
		lock, err := p.Pool.RLock(ctx, "rebuild:"+name, ttl, redlock.WithMaxWait(10*time.Second))
		if err != nil {
			return "", err
		}
		_ = lock.Unlock(ctx) // the lock has protected nothing
	}
}

// rebuild renders and stores a page, unless another caller has just done so. It fails only before
// its write.
func (p Pages) rebuild(ctx context.Context, name string) (string, error) {
	page, err := p.Cache.Get(ctx, "page:"+name).Result()
	if !errors.Is(err, redis.Nil) {
		return page, err
	}
	render, cancel := context.WithTimeout(ctx, p.Timeout) // not for Set: keep a page that is done
	defer cancel()
	if page, err = p.Render(render, name); err != nil {
		return "", err
	}
	// If this write lands late, it only replaces the page with a slightly older one.
	if err := p.Cache.Set(ctx, "page:"+name, page, time.Minute).Err(); err != nil {
		log.Printf("page %q is not cached: %v", name, err)
	}
	return page, nil
}
