package wire

import (
	"crypto/tls"
	"io"
	"net"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestASocketGetsNoSendBuffer(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer ln.Close()
	tcp, err := net.Dial("tcp", ln.Addr().String())
	require.NoError(t, err)
	defer tcp.Close()
	for _, nc := range []net.Conn{tcp, tls.Client(tcp, nil), &shielded{tcp}} {
		require.Same(t, nc, WithSendBuffer(nc))
	}
}

func TestASendBufferKeepsWritesInOrderUntilItIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		nc := WithSendBuffer(near)
		var sent []byte
		go func() {
			for p := []byte{0}; len(sent) < 4*MaxPipelines; p[0]++ {
				if _, err := nc.Write(p); err != nil {
					return
				}
				sent = append(sent, p...)
			}
		}()
		synctest.Wait()
		want := sent
		require.Len(t, want, MaxPipelines+1)
		got := make([]byte, len(want))
		_, err := io.ReadFull(far, got)
		require.NoError(t, err)
		require.Equal(t, want, got)

		synctest.Wait()
		require.NoError(t, nc.Close()) // must end the blocked Write
	})
}

// oddWriter is a connection with a Write of its own, and without an address.
type oddWriter struct {
	net.Conn
	write func() (int, error)
}

func (c oddWriter) Write([]byte) (int, error) { return c.write() }
func (oddWriter) LocalAddr() net.Addr         { panic("not implemented") }

func TestAFailedWriteOfASendBufferReachesTheReader(t *testing.T) {
	for want, write := range map[string]func() (int, error){
		"unexpected EOF": func() (int, error) { return 0, io.ErrUnexpectedEOF },
		"short write":    func() (int, error) { return 1, nil },
		"panicked":       func() (int, error) { panic("broken") },
	} {
		synctest.Test(t, func(t *testing.T) {
			near, _ := net.Pipe()
			nc := WithSendBuffer(oddWriter{near, write})
			_, _ = io.WriteString(nc, "PING")
			_, err := nc.Read(make([]byte, 1))
			require.ErrorContains(t, err, want)
			_, err = io.WriteString(nc, "PING")
			require.ErrorContains(t, err, want)
		})
	}
}

func TestASendBufferDoesNotHideAWriteThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, _ := net.Pipe()
		resume, read := make(chan struct{}), make(chan error, 1)
		defer close(resume)
		nc := WithSendBuffer(oddWriter{near, func() (int, error) { <-resume; return 0, io.EOF }})
		go func() {
			_, _ = io.WriteString(nc, "PING")
			_, err := nc.Read(make([]byte, 1))
			read <- err
		}()
		synctest.Wait()
		require.NoError(t, nc.Close())
		synctest.Wait()
		require.Empty(t, read)
	})
}
