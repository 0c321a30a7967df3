package fencedtest

import (
	"context"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/examples/fenced"
	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

var bg = context.Background()

// records has a number as the value.
type records struct{ fenced.Records }

func (r records) claim(fence uint64) (int64, error) {
	text, err := r.Claim(bg, "k", fence)
	value, _ := strconv.ParseInt(text, 10, 64)
	return value, err
}

func (r records) write(fence uint64, value int64) error {
	return r.Write(bg, "k", fence, strconv.FormatInt(value, 10))
}

func newStore(t *testing.T) records {
	return records{fenced.Records{Client: servers.Start(t, 1).Server(0).Client()}}
}

func mustClaim(t *testing.T, s records, fence uint64) int64 {
	t.Helper()
	value, err := s.claim(fence)
	require.NoError(t, err)
	return value
}

const small, large = uint64(1_700_000_000_000_000), uint64(9e15)

func TestEqualAndHigherFencesMayWrite(t *testing.T) {
	s := newStore(t)
	for i, fence := range []uint64{1, 1, 9, 10, small, small, small + 1, large - 1, large, large} {
		require.Equal(t, int64(i), mustClaim(t, s, fence))
		require.NoError(t, s.write(fence, int64(i+1)))
	}
}

func TestLowerFencesAreRefusedAndChangeNothing(t *testing.T) {
	s := newStore(t)
	for i, fence := range []uint64{10, small, large} {
		mustClaim(t, s, fence)
		require.NoError(t, s.write(fence, int64(i)))
		for _, old := range []uint64{1, 9, fence - 1} {
			_, err := s.claim(old)
			require.ErrorIs(t, err, fenced.ErrStale)
			require.ErrorIs(t, s.write(old, 666), fenced.ErrStale)
		}
		require.Equal(t, int64(i), mustClaim(t, s, fence))
	}
}

// This is the gap that the claim closes: the new owner has read, but not written yet.
func TestAnOldOwnerIsRefusedAsSoonAsTheNewOneHasClaimed(t *testing.T) {
	s := newStore(t)
	mustClaim(t, s, small)
	require.NoError(t, s.write(small, 100))
	read := mustClaim(t, s, small+1)
	require.ErrorIs(t, s.write(small, 50), fenced.ErrStale)
	require.NoError(t, s.write(small+1, read+1))
	require.Equal(t, int64(101), mustClaim(t, s, small+1))
}

func TestNumbersThatAreNoFencesAreRefused(t *testing.T) {
	s := newStore(t)
	for _, fence := range []uint64{0, large + 1, 1 << 63, 1<<64 - 1} {
		_, err := s.claim(fence)
		require.ErrorContains(t, err, "not the fence of a lock")
		require.ErrorContains(t, s.write(fence, 1), "not the fence of a lock")
	}
	_, err := s.claim(1)
	require.NoError(t, err, "nobody is locked out")
}

func TestAWriteWithoutAClaimWritesNothing(t *testing.T) {
	s := newStore(t)
	require.Error(t, s.write(small, 1))
	require.Zero(t, mustClaim(t, s, 1))
}

// Old owners keep writing while later ones claim and write. A value that a claim has read must
// still be there at the write.
func TestNoWriteIsLostBehindAClaim(t *testing.T) {
	s := newStore(t)
	var mu sync.Mutex // stands for the lock: one owner at a time, as far as the owners know
	fence := small
	var owners sync.WaitGroup
	for range 4 {
		owners.Go(func() {
			for range 25 {
				mu.Lock()
				fence++
				mine := fence
				before, err := s.claim(mine)
				if err == nil {
					err = s.write(mine, before+1)
				}
				mu.Unlock()
				if err != nil {
					t.Error(err)
				}
				if err := s.write(mine-1-rand.Uint64N(3), -1); err == nil {
					t.Error("a late write was taken")
				}
			}
		})
	}
	owners.Wait()
	require.Equal(t, int64(100), mustClaim(t, s, fence))
}

func TestForeignDataUnderARecordStays(t *testing.T) {
	c := servers.Start(t, 1).Server(0).Client()
	require.NoError(t, c.Set(bg, "k", "v", 0).Err())
	_, err := records{fenced.Records{Client: c}}.claim(small)
	require.True(t, redis.HasErrorPrefix(err, "WRONGTYPE"), err)
	require.NotErrorIs(t, err, fenced.ErrStale)
	require.Equal(t, "v", c.Get(bg, "k").Val())
}
