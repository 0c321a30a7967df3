package wire

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

// The stream is out of step after such a reply, so the next one is given to no command, although it
// would fit.
func TestAReplyThatDoesNotFitItsCommandEndsTheWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		go func() { _, _ = io.Copy(io.Discard, far) }() // ends with the connection
		conn := NewConn(near)
		conn.Established()
		w, p := OpenWindow(conn, Limits{}, func() {}), &Pipeline{Timeout: time.Second}
		defer w.Close()
		first, second := redis.NewTimeCmd(t.Context(), "time"), redis.NewStringCmd(t.Context(), "info")
		w.Add(p, first)
		w.Add(p, second)
		w.Send(p)
		_, err := io.WriteString(far, "+OK\r\n+OK\r\n")
		require.NoError(t, err)
		synctest.Wait()

		require.ErrorIs(t, w.Err(), ErrMalformed)
		require.False(t, p.IsAnswered())
		require.ErrorIs(t, first.Err(), ErrUnanswered)
		require.ErrorIs(t, second.Err(), ErrUnanswered)
	})
}
