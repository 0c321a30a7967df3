package cluster

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// canned is a cluster whose masters have a replica each, and whose replies are made in advance.
type canned struct {
	nodes map[string]string // by a master's address
	slots []any
}

func newCanned(shards int) canned {
	c := canned{nodes: map[string]string{}}
	var text strings.Builder
	for i := range shards {
		master, replica, first, last := fmt.Sprintf("a%039d", i), fmt.Sprintf("b%039d", i), i*16384/shards, (i+1)*16384/shards-1
		fmt.Fprintf(&text, "%s 10.0.0.1:%d@16379 master - 0 1700000000000 %d connected %d-%d\n", master, 7000+i, i, first, last)
		fmt.Fprintf(&text, "%s 10.0.0.2:%d@16379 slave %s 0 1700000000000 %d connected\n", replica, 7000+i, master, i)
		c.slots = append(c.slots, []any{first, last, []any{"10.0.0.1", 7000 + i, master}, []any{"10.0.0.2", 7000 + i, replica}})
	}
	for i := range shards {
		addr := fmt.Sprint("10.0.0.1:", 7000+i)
		c.nodes[addr] = strings.Replace(text.String(), addr+"@16379 ", addr+"@16379 myself,", 1)
	}
	return c
}

func (canned) HangUp(string) {}

func (c canned) Send(_ context.Context, addr string, cmds ...[]any) ([]*redis.Cmd, error) {
	return []*redis.Cmd{redis.NewCmdResult(c.nodes[addr], nil), redis.NewCmdResult(c.slots, nil)}[:len(cmds)], nil
}

// censuses returns a function that lets 5 s pass, and has three slots wait for the answers of all
// masters.
func censuses(t testing.TB, shards int) func() {
	var now atomic.Int64
	c := clock.From(clock.Source{Boot: func() time.Duration { return time.Duration(now.Load()) }, Missed: new(atomic.Int64)})
	d := &Description{Seeds: []string{"10.0.0.1:7000"}, Slots: []int{2000, 7461, 12922}}
	l := NewLocator(d, newCanned(shards), c, time.Hour)
	t.Cleanup(func() { l.Close(time.Second) })
	return func() {
		now.Add(int64(5 * time.Second))
		var votes sync.WaitGroup
		for _, slot := range d.Slots {
			votes.Go(func() {
				at, err := l.Locate(t.Context(), slot, Query{MaxAge: 4 * time.Second, All: true})
				assert.NoError(t, err)
				assert.Len(t, at.Witnesses, shards-1)
			})
		}
		votes.Wait()
	}
}

func TestACensusAllocatesForEachMasterAndNotForEachRow(t *testing.T) {
	const shards = 250
	require.Less(t, testing.AllocsPerRun(2, censuses(t, shards)), 200.0*shards)
}

// BenchmarkCensus leaves out the network. With -cpu 1, %core is the share of a core that a census
// every 5 s takes.
func BenchmarkCensus(b *testing.B) {
	for _, shards := range []int{10, 50, 125, 250, 500} {
		b.Run(fmt.Sprint("shards=", shards), func(b *testing.B) {
			census := censuses(b, shards)
			b.ReportAllocs()
			for b.Loop() {
				census()
			}
			each := b.Elapsed().Seconds() / float64(b.N)
			b.ReportMetric(each*1e9/float64(2*shards*shards), "ns/row")
			b.ReportMetric(100*each/5, "%core")
		})
	}
}
