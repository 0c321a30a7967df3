package redlocktest

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/protocol"
)

// HeldLock returns a lock for a mock to return. It is a real one, on an embedded node of its own,
// so all its methods work and it excludes nobody. It is held until it is unlocked, the test ends,
// or lose is called. When lose returns, the lock is lost, unless it had ended before.
//
// A mock of Pool.Do should call lock.Do, which puts the lock into the ctx of its function, where
// package fencesql finds it.
func HeldLock(t testing.TB, resource string) (lock *redlock.Lock, lose func()) {
	t.Helper()
	nodes := Start(t, 1)
	node := nodes.Node(0)
	pool, err := redlock.New(nodes.Clients(), redlock.WithNodeTimeout(7*time.Second), redlock.WithLogger(nil))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = pool.Close() })
	ctx, cancel := context.WithTimeout(context.Background(), setUpTimeout)
	defer cancel()
	if lock, err = pool.Lock(ctx, resource); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = lock.Unlock(ctx) }) // or Close would wait for it
	return lock, func() {
		node.Set(protocol.Keyspace(defaultPrefix).Lock(resource), "another owner", time.Hour)
		if err := lock.Extend(context.Background()); !errors.Is(err, redlock.ErrLost) && !errors.Is(err, redlock.ErrUnlocked) {
			t.Errorf("redlocktest: the lock on %q is not lost: Extend returned %v", resource, err)
		}
	}
}
