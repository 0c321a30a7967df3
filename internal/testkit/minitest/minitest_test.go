package minitest

import (
	"io"
	"testing"
	"testing/synctest"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
	"github.com/stretchr/testify/require"
)

func TestCloseSurvivesAnInfoInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, resume := miniredis.NewMiniRedis(), make(chan struct{})
		conn, err := m.Dial()
		require.NoError(t, err)
		m.Server().SetPreHook(func(*server.Peer, string, ...string) bool { <-resume; return false })
		_, err = io.WriteString(conn, "*1\r\n$4\r\nINFO\r\n")
		require.NoError(t, err)

		go Close(m)
		synctest.Wait()
		close(resume)
		synctest.Wait()
		require.Nil(t, m.Server())
	})
}
