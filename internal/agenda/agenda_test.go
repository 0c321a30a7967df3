package agenda

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/stretchr/testify/require"
)

type item struct{ entry Entry }

func (i *item) Entry() *Entry { return &i.entry }

func TestWaitEndsWhenAnItemIsDueByItsLatestTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ms = clock.Mono(time.Millisecond)
		a, early, late, gone := New[*item](clock.New()), new(item), new(item), new(item)
		woken := make(chan bool)
		go func() { woken <- a.Wait(nil) }()
		synctest.Wait()
		for it, at := range map[*item]clock.Mono{early: 200 * ms, late: 400 * ms, gone: 200 * ms} {
			a.Add(it)
			a.Set(it, Due{At: at, TTL: time.Minute, Serial: 2})
		}
		a.Remove(gone)
		a.Set(early, Due{At: 900 * ms, TTL: time.Minute, Serial: 1})
		require.True(t, <-woken)
		require.Equal(t, 200*ms, a.clock.Mono(), "adding a lock does not wake the watchdog")
		due, _ := a.TakeDue(nil)
		require.Equal(t, []*item{early}, due)
		require.Len(t, a.All(), 2)
	})
}

func TestAnItemThatIsDueAtOnceEndsAWaitEachTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, it := New[*item](clock.New()), new(item)
		a.Add(it)
		for range 3 {
			woken := make(chan bool)
			go func() { woken <- a.Wait(nil) }()
			synctest.Wait()
			a.Set(it, Due{TTL: time.Minute})
			require.True(t, <-woken)
			due, _ := a.TakeDue(nil)
			require.Len(t, due, 1)
		}
	})
}
