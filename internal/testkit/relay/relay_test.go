package relay

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestPiecesTravelSideBySideAndInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, echo := net.Pipe()
		go func() { _, _ = io.CopyN(echo, echo, 3); _ = echo.Close() }()
		start := time.Now()
		c, err := Distant(func(context.Context, string, string) (net.Conn, error) { return near, nil }, Fixed(time.Second))(t.Context(), "", "")
		require.NoError(t, err)
		for _, piece := range []string{"a", "b", "c"} {
			time.Sleep(time.Millisecond)
			_, _ = io.WriteString(c, piece)
		}
		got, err := io.ReadAll(c)
		require.NoError(t, err)
		require.Equal(t, "abc", string(got))
		require.Equal(t, 4*time.Second+3*time.Millisecond, time.Since(start), "one round trip to connect, and one for all pieces")
	})
}
