package drill

import (
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// A client that waited on such a connection would fail the drill after the network's repair.
func TestTheEndOfLostRepliesLeavesNoConnectionSilent(t *testing.T) {
	const limit = 20 * time.Second
	l, err := redlocktest.NewProxy("")
	require.NoError(t, err)
	defer l.Close()
	server, toServer := net.Pipe()
	defer server.Close()
	client, err := l.Intercept(toServer)
	require.NoError(t, err)
	defer client.Close()
	require.NoError(t, client.SetWriteDeadline(time.Now().Add(limit)))
	require.NoError(t, server.SetDeadline(time.Now().Add(limit)))

	allRepliesLost.begin(l)
	request := []byte("PING\r\n")
	_, err = client.Write(request)
	require.NoError(t, err)
	_, err = io.ReadFull(server, request)
	require.NoError(t, err)
	for range 2 { // the link reads the second reply only when it has taken the first
		_, err = server.Write([]byte("+PONG\r\n"))
		require.NoError(t, err)
	}
	require.NoError(t, client.SetReadDeadline(time.Now().Add(20*time.Millisecond)))
	_, err = client.Read(request)
	require.ErrorIs(t, err, os.ErrDeadlineExceeded, "a reply got through")
	require.NoError(t, client.SetReadDeadline(time.Now().Add(limit)))
	allRepliesLost.end(l)

	// The connection is cut, unless the link still had the replies and delivers them now.
	if _, err = client.Read(request); err != nil {
		require.ErrorIs(t, err, io.EOF, "the connection is open and silent")
	}
}
