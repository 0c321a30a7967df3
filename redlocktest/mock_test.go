package redlocktest_test

import (
	"context"
	"reflect"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

type Locker interface { // *redlock.Pool implements it
	Lock(ctx context.Context, resource string, opts ...redlock.LockOption) (*redlock.Lock, error)
}

type mockLocker struct{ lock *redlock.Lock }

func (m mockLocker) Lock(context.Context, string, ...redlock.LockOption) (*redlock.Lock, error) {
	return m.lock, nil
}

var _ Locker = (*redlock.Pool)(nil)

// payOut is the code under test.
func payOut(ctx context.Context, locks Locker, send func(context.Context) error) error {
	lock, err := locks.Lock(ctx, "account:42")
	if err != nil {
		return err
	}
	defer lock.Unlock(ctx)
	return lock.Do(send)
}

func TestAPayoutStopsWhenItsLockIsLost(t *testing.T) {
	lock, lose := redlocktest.HeldLock(t, "account:42")
	err := payOut(t.Context(), mockLocker{lock}, func(ctx context.Context) error {
		lose()
		return ctx.Err()
	})
	require.ErrorIs(t, err, redlock.ErrLost)
}

func TestHeldLockIsHeldUntilItIsUnlocked(t *testing.T) {
	lock, lose := redlocktest.HeldLock(t, "account:42")
	require.NoError(t, payOut(t.Context(), mockLocker{lock}, func(ctx context.Context) error {
		require.Positive(t, redlock.FromContext(ctx).Fence())
		return lock.Extend(ctx)
	}))
	lose()
	require.ErrorIs(t, lock.Err(), redlock.ErrUnlocked)
}

func TestNoMethodOfTheZeroLockPanics(t *testing.T) {
	lock := reflect.ValueOf(&redlock.Lock{})
	for i := range lock.NumMethod() {
		method, call := lock.Type().Method(i), lock.Method(i)
		var args []reflect.Value
		for j := range call.Type().NumIn() {
			in := call.Type().In(j)
			arg := reflect.New(in).Elem()
			if in == reflect.TypeFor[context.Context]() {
				arg.Set(reflect.ValueOf(t.Context()))
			}
			args = append(args, arg)
		}
		require.NotPanics(t, func() { call.Call(args) }, method.Name)
	}
}

func TestTheZeroLockHoldsNothing(t *testing.T) {
	ctx, lock := t.Context(), &redlock.Lock{}
	require.False(t, lock.Valid())
	require.True(t, lock.ValidUntil().Before(time.Now()))
	_, errHandoff := lock.Handoff(ctx, time.Minute)
	errWork := payOut(ctx, mockLocker{lock}, func(context.Context) error { return nil })
	for _, err := range []error{lock.Err(), context.Cause(lock.Context()), lock.Extend(ctx), lock.ReserveFence(ctx, 1), errHandoff, errWork,
		lock.Unlock(ctx)} {
		require.ErrorIs(t, err, redlock.ErrUnlocked)
		require.ErrorContains(t, err, "redlocktest.HeldLock")
	}
}
