package locking

import (
	"errors"
	"fmt"
	"hash/fnv"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/examples/fenced"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

// write writes value with the fence of the holder's lock, whatever has happened to the lock.
func (w *watch) write(at, value string) {
	c := redis.NewClient(&redis.Options{Addr: at})
	defer c.Close()
	store := fenced.Records{Client: c}
	_, claimed := store.Claim(bg, "a", w.l.Fence())
	err := errors.Join(claimed, store.Write(bg, "a", w.l.Fence(), value))
	w.mu.Lock()
	defer w.mu.Unlock()
	w.r.Wrote, w.r.Stale = err == nil, errors.Is(err, fenced.ErrStale)
}

func TestAStoreThatChecksTheFenceRefusesTheOldHolder(t *testing.T) {
	r := NewRig(t)
	const ttl = 2 * time.Second
	server := r.Another()
	at, store := server.Addr(), fenced.Records{Client: server.Client()}
	old, rival := startHolder(t, r, r.URLs(), ttl), r.Pool(redlock.WithTTL(ttl))

	// 1. The old holder finds its lock valid, and is paused before its second write.
	held := old.ask("get")
	require.True(t, held.Held, held.Err)
	require.True(t, old.ask("write "+at+" 1").Wrote)
	require.True(t, old.ask("report").Valid)
	old.freeze()

	// 2. Another takes over.
	l := MustLock(t, rival)
	require.Greater(t, l.Fence(), held.Fence)
	read, err := store.Claim(bg, "a", l.Fence())
	require.NoError(t, err)
	require.Equal(t, "1", read)

	// 3. The old holder continues with a write that it had already begun. The write comes too late,
	// even though the new holder has not written yet.
	old.tell("write " + at + " 666")
	old.thaw()
	late := old.hear()
	require.True(t, late.Stale)
	require.False(t, late.Wrote)
	require.NoError(t, store.Write(bg, "a", l.Fence(), "2"))
	require.NoError(t, store.Write(bg, "a", l.Fence(), "3"), "the same owner writes as often as it likes")
	require.True(t, old.ask("write "+at+" 667").Stale)
	now, err := store.Claim(bg, "a", l.Fence())
	require.NoError(t, err)
	require.Equal(t, "3", now)
	require.NoError(t, l.Unlock(bg))
}

// register is a list on a separate server. Each owner adds its name and fence while it has the
// lock, so the list's order is the order of ownership.
const register = "fences"

// contest is a key beside the register. The holders go on for as long as it exists.
const contest = "contest"

// enter writes the lock into the register, and fails if the lock was over by then.
func enter(c *redis.Client, name string, l *redlock.Lock) error {
	err := c.RPush(bg, register, fmt.Sprint(name, " ", l.Fence())).Err()
	if err == nil && !l.Valid() {
		err = fmt.Errorf("not valid: %w", l.Err())
	}
	return err
}

// own makes a holder acquire the lock again and again, until the contest ends.
func (w *watch) own(p *redlock.Pool, addr string) {
	c := redis.NewClient(&redis.Options{Addr: addr})
	var err error
	defer func() { _ = c.Close() }()
	for c.Exists(bg, contest).Val() == 1 {
		l, lockErr := p.Lock(bg, "a", redlock.WithRetry(time.Millisecond, 4*time.Millisecond))
		if err = lockErr; err == nil {
			err = errors.Join(enter(c, fmt.Sprint(os.Getpid()), l), l.Unlock(bg))
			time.Sleep(time.Millisecond) // somebody else's turn
		}
		if err != nil {
			break
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		w.r.Err = err.Error()
	}
}

// stripeOf returns the name of a resource's counter.
func stripeOf(resource string) string {
	h := fnv.New32a()
	_, _ = h.Write([]byte(resource))
	return strconv.Itoa(int(h.Sum32() % 1024))
}

// counter returns a server's counter for "a", or 0 if it has none.
func counter(r *Rig, i int) uint64 {
	n, _ := r.Server(i).Client().HGet(bg, StateKey, stripeOf("a")).Uint64()
	return n
}

// Three processes pass a lock around. The servers' counters begin an hour ahead of the clocks, so
// the fences that the processes propose are useless. Only the counters keep the order, whichever
// server forgets them. There is no guard, so a server that forgot votes at once, without the
// counters of the others.
func TestFencesRiseOverHandoversAndForgetfulServers(t *testing.T) {
	r := NewRigWith(t, []servers.Option{servers.WithAOF()}, Slow)
	const ttl, between = 5 * time.Second, 60 // so many owners follow each fault
	list := r.Another()
	require.NoError(t, list.Client().Set(bg, contest, 1, 10*time.Minute).Err())
	ahead := uint64(time.Now().Add(time.Hour).UnixMicro())
	r.Do(All, "HSET", StateKey, stripeOf("a"), ahead)
	p := r.Open(r.URLs(), redlock.WithTTL(ttl), redlock.WithRestartGuard(0))
	t.Setenv(holderGuardEnv, "0s")
	var holders []*process
	for range 3 {
		h := startHolder(t, r, r.URLs(), ttl)
		h.tell("own " + list.Addr())
		holders = append(holders, h)
	}

	// A server that keeps its data may restart at any time. One that forgets restarts only while
	// the lock is on all five, and the next one waits until this one is up to date again.
	owners := func() int { return int(list.Client().LLen(bg, register).Val()) }
	faults := 0
	forget := func(how func(i int)) {
		i := faults % r.Len()
		l := MustLock(t, p, redlock.WithRetry(time.Millisecond, 4*time.Millisecond))
		require.NoError(t, enter(list.Client(), "test", l))
		// Some nodes answered late or with a lower fence: this raises them.
		require.NoError(t, l.Extend(bg))
		r.AwaitOwners(l, r.Len())
		for k := range r.Len() {
			Until(t, "its fence is on all of them", func() bool { return counter(r, k) >= l.Fence() })
		}
		how(i)
		require.True(t, l.Valid())
		require.NoError(t, l.Unlock(bg))
		Until(t, "its counter is up to date", func() bool { return counter(r, i) > l.Fence() })
	}
	for ; faults < 4*r.Len(); faults++ { // each kind on each server
		switch faults % 4 {
		case 0:
			forget(func(i int) { r.Do([]int{i}, "FLUSHALL") })
		case 1:
			r.Server(faults % r.Len()).RestartKeeping()
		case 2:
			forget(func(i int) { r.Do([]int{i, (i + 1) % r.Len()}, "DEL", "lock:a") })
		case 3:
			forget(func(i int) { r.Server(i).Restart() })
		}
		before := owners()
		Until(t, "the holders go on", func() bool { return owners() >= before+between })
	}
	require.NoError(t, list.Client().Del(bg, contest).Err())
	for _, h := range holders {
		select {
		case end, ok := <-h.answers:
			require.True(t, ok)
			require.Empty(t, end.Err)
		case <-time.After(time.Minute):
			t.Fatal("a holder does not end")
		}
	}
	// This comes before the holders are killed: they may still owe a release to the server that has
	// restarted last.
	r.Gone()

	entries := list.Client().LRange(bg, register, 0, -1).Val()
	handovers := requireRising(t, entries, ahead)
	require.Greater(t, handovers, len(entries)/10)
	t.Logf("%d owners, %d of them after another process, %d faults", len(entries), handovers, faults)
}

// requireRising checks a register's fences, and counts how often the owner was another process than
// before.
func requireRising(t *testing.T, entries []string, above uint64) (handovers int) {
	t.Helper()
	before := ""
	for i, e := range entries {
		name, number, _ := strings.Cut(e, " ")
		if name != before {
			handovers++
		}
		before = name
		f, err := strconv.ParseUint(number, 10, 64)
		require.NoError(t, err)
		require.Greater(t, f, above, "owner %d of %d: %q", i, len(entries), entries[max(0, i-3):min(i+3, len(entries))])
		above = f
	}
	return handovers
}
