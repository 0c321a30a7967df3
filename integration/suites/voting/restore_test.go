package voting

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/redlock/redlock"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

// These are the steps of "Restoring a backup" in docs/operations.md, on an only node. The backup
// has a marker that votes, and lacks a lock that is held.
func TestARestoreByTheRunbookKeepsHoldsAndLetsNoRivalIn(t *testing.T) {
	r := NewRigWith(t, []servers.Option{servers.WithAOF()}, Processes)
	r.InitOnce()
	s := r.Server(0)
	dir := s.Client().ConfigGet(bg, "dir").Val()["dir"]
	require.NotEmpty(t, dir)
	open := func() *redlock.Pool { return r.Guarded([]string{s.URL()}, redlock.WithLogger(nil)) }
	job, p, rival := open(), open(), open()
	Succeeds(t, MustAcquire(t, job, "billing", redlock.WithOnce(time.Hour)).Unlock(bg))
	Succeeds(t, job.Close()) // only the backup may bring the hold back
	require.NoError(t, s.Client().Save(bg).Err())
	r.Do([]int{0}, "SET", "later", "than the backup")
	held := MustLock(t, p, redlock.WithLease(Guard)) // no renewal writes a lease again

	s.Kill()
	require.NoError(t, os.RemoveAll(filepath.Join(dir, "appendonlydir")))
	require.NoError(t, os.Rename(filepath.Join(dir, "dump.rdb"), filepath.Join(dir, "appendonly.aof")))
	began := time.Now()
	s.RestartKeeping()
	require.Zero(t, s.Client().Exists(bg, "later").Val(), "the old AOF was loaded")

	next := MustLock(t, rival)
	require.GreaterOrEqual(t, time.Since(began), Guard, "the server voted too soon")
	require.False(t, held.Valid())
	require.Greater(t, next.Fence(), held.Fence())
	Succeeds(t, next.Unlock(bg))
	RequireHeld(t, rival, "billing")
	r.Do([]int{0}, "DEL", "lock:billing")
}
