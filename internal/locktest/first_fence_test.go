package locktest

import (
	"bytes"
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// stalledAtTime stalls before its first TIME, so that this reading is too vague for a proposal.
type stalledAtTime struct {
	net.Conn
	once sync.Once
}

func (c *stalledAtTime) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte("\r\ntime\r\n")) {
		c.once.Do(func() { time.Sleep(defaultNodeTimeout + 10*time.Millisecond) })
	}
	return c.Conn.Write(b)
}

func TestAStalledClientsFirstFenceIsTheNodesTime(t *testing.T) {
	for _, n := range []int{1, 3} {
		onPeers(t, n, func(t *testing.T, ps Peers) {
			ps[:n/2].step(8 * time.Hour)
			nodes := ClientOptions(ps)
			for i, o := range nodes {
				o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
					c, err := ps[i].Dial(ctx, network, addr)
					return &stalledAtTime{Conn: c}, err
				}
			}
			l := mustTryLock(t, poolOf(t, nodes), "a")
			require.EqualValues(t, time.Now().UnixMicro(), l.Fence(), "the first fence")
			time.Sleep(time.Second) // for the dialers that came second
		})
	}
}
