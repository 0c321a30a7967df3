package wire

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// Go tells a reader that comes after its deadline of nothing but that, whatever has arrived.
func TestAnAnswerThatCameInTimeIsReadByAProcessThatComesLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer near.Close()
		go func() { _, _ = far.Write([]byte("+OK\r\n")) }()
		synctest.Wait()

		w, reply := &Conn{Conn: near}, make([]byte, 5)
		require.NoError(t, w.SetReadDeadline(time.Now().Add(-time.Minute)))
		_, err := near.Read(reply)
		require.True(t, IsTimeout(err), "a pipe does that as a socket does: %v", err)
		_, err = io.ReadFull(w, reply)
		require.NoError(t, err)
		require.Equal(t, "+OK\r\n", string(reply))
		_, err = w.Read(reply)
		require.True(t, IsTimeout(err), "%v", err)
	})
}
