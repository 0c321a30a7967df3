package recipes

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/caddyserver/certmagic"
	"github.com/redlock/redlock"
)

// CertmagicStorage stores in another storage, and locks with Pool. Switch all processes to it
// together, because the storage's own locks and the adapter's locks do not exclude each other.
type CertmagicStorage struct {
	certmagic.Storage
	Pool  *redlock.Pool
	turns sync.Map // each name that a caller holds or asks the pool for, and its *turn
}

// turn reserves a name for one caller of this process until it unlocks, even if its lock is lost
// before. Unlock gets only the name, so with two callers it could not tell whose lock to release.
type turn struct {
	lock atomic.Pointer[redlock.Lock] // nil while the caller waits for it
	over chan struct{}
}

func (s *CertmagicStorage) Lock(ctx context.Context, name string) error {
	for {
		t, taken := s.turns.LoadOrStore(name, &turn{over: make(chan struct{})})
		if !taken {
			lock, err := s.Pool.Lock(ctx, "certmagic:"+name)
			s.setLock(name, t.(*turn), lock)
			return err
		}
		select {
		case <-t.(*turn).over:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (s *CertmagicStorage) TryLock(ctx context.Context, name string) (bool, error) {
	t, taken := s.turns.LoadOrStore(name, &turn{over: make(chan struct{})})
	if taken {
		return false, nil
	}
	lock, err := s.Pool.TryLock(ctx, "certmagic:"+name)
	s.setLock(name, t.(*turn), lock)
	if errors.Is(err, redlock.ErrHeld) {
		return false, nil
	}
	return err == nil, err
}

func (s *CertmagicStorage) Unlock(ctx context.Context, name string) error {
	t, lock, err := s.held(name)
	if err != nil {
		return err
	}
	defer s.setLock(name, t, nil)
	return lock.Unlock(ctx)
}

// RenewLockLease is called before each attempt to get a certificate. The pool renews the lock by
// itself, so this only replaces a lock that was lost.
func (s *CertmagicStorage) RenewLockLease(ctx context.Context, name string, _ time.Duration) error {
	t, old, err := s.held(name)
	if err != nil || old.Valid() {
		return err
	}
	_ = old.Unlock(ctx) // it may still have keys
	lock, err := s.Pool.Lock(ctx, "certmagic:"+name)
	if err == nil && !t.lock.CompareAndSwap(old, lock) {
		return errors.Join(fmt.Errorf("%s was unlocked meanwhile", name), lock.Unlock(ctx))
	}
	return err
}

// setLock gives a turn its lock. With nil it ends the turn.
func (s *CertmagicStorage) setLock(name string, t *turn, lock *redlock.Lock) {
	t.lock.Store(lock)
	if lock == nil && s.turns.CompareAndDelete(name, t) {
		close(t.over)
	}
}

func (s *CertmagicStorage) held(name string) (*turn, *redlock.Lock, error) {
	if t, ok := s.turns.Load(name); ok {
		if lock := t.(*turn).lock.Load(); lock != nil {
			return t.(*turn), lock, nil
		}
	}
	return nil, nil, fmt.Errorf("%s is not locked", name)
}
