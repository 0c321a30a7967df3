package movetest

import (
	"errors"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/bsm/redislock"
	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redlock/redlock"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Each library meets the same events. The guide's tables must lead from its error to ours.
func TestTheGuidesTablesTranslateTheErrorsOfEachCall(t *testing.T) {
	t.Parallel()
	ctx, client := t.Context(), startShared(t).Client()
	pool, rs := newLocks(t, client).Pool, redsync.New(goredis.NewPool(client))
	const taken = "taken"
	takeOver := func(key string) {
		require.NoError(t, client.Set(ctx, key, "another owner", time.Hour).Err())
	}
	expire := func(key string) { require.NoError(t, client.Del(ctx, key).Err()) }
	takeOver(taken)

	_, held := pool.TryLock(ctx, taken)
	checkTranslation(t, "m.TryLock", rs.NewMutex(taken).TryLock(), held)
	_, err := redislock.Obtain(ctx, client, taken, time.Hour, nil)
	checkTranslation(t, "Obtain", err, held)

	for event, lose := range map[string]func(string){"takeover": takeOver, "expiry": expire} {
		lostLock := func(name string) *redlock.Lock {
			lock, err := pool.TryLock(ctx, event+name, redlock.WithLease(time.Hour))
			require.NoError(t, err)
			lose(event + name)
			return lock
		}
		extend, unlock := lostLock(":extend").ExtendFor(ctx, time.Hour), lostLock(":unlock").Unlock(ctx)

		mutex := rs.NewMutex(event+":redsync", redsync.WithExpiry(time.Hour))
		require.NoError(t, mutex.Lock())
		lose(mutex.Name())
		_, err = mutex.Extend()
		checkTranslation(t, "m.Extend", err, extend)
		_, err = mutex.Unlock()
		checkTranslation(t, "m.Unlock", err, unlock)

		lock, err := redislock.Obtain(ctx, client, event+":redislock", time.Hour, nil)
		require.NoError(t, err)
		lose(lock.Key())
		checkTranslation(t, "Refresh", lock.Refresh(ctx, time.Hour, nil), extend)
		checkTranslation(t, "Release", lock.Release(ctx), unlock)
	}
}

// checkTranslation finds the guide's row for the error of an old call, and checks that the row
// names our error. A row that says "from" is only for the calls that it names.
func checkTranslation(t *testing.T, call string, old, ours error) {
	t.Helper()
	guide, err := os.ReadFile("../../docs/migration.md")
	require.NoError(t, err)
	var translations []string
	for _, row := range regexp.MustCompile(`(?m)^\| (.*) \| (.*) \|$`).FindAllStringSubmatch(string(guide), -1) {
		names, calls, limited := strings.Cut(row[1], " from ")
		if strings.Contains(names, nameOf(t, old)) && (!limited || strings.Contains(calls, "`"+call+"`")) {
			translations = append(translations, row[2])
		}
	}
	assert.Equal(t, []string{nameOf(t, ours)}, translations, "%s from %s", nameOf(t, old), call)
}

func nameOf(t *testing.T, err error) string {
	if errors.As(err, new(*redsync.ErrTaken)) {
		return "`ErrTaken`"
	}
	for name, known := range map[string]error{
		"ErrLockAlreadyExpired": redsync.ErrLockAlreadyExpired,
		"ErrNotObtained":        redislock.ErrNotObtained,
		"ErrLockNotHeld":        redislock.ErrLockNotHeld,
		"ErrHeld":               redlock.ErrHeld,
		"ErrLost":               redlock.ErrLost,
	} {
		if errors.Is(err, known) {
			return "`" + name + "`"
		}
	}
	t.Fatalf("an unexpected result: %v", err)
	return ""
}
