package reason

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestTheTypeOfAnErrorShowsAnInterruption(t *testing.T) {
	malformed := &url.Error{Op: "parse", URL: "%", Err: url.EscapeError("%")}
	for err, want := range map[error]Interruption{
		context.Canceled:       Certain,
		os.ErrDeadlineExceeded: Certain,
		syscall.ETIMEDOUT:      Certain,
		&url.Error{Op: "Post", Err: &net.OpError{Op: "write", Err: syscall.EPIPE}}: Certain,
		&url.Error{Op: "Post", Err: errors.New("the bank is too slow")}:            Suspected,
		io.ErrUnexpectedEOF: Suspected, // also of a customer's truncated JSON
		io.EOF:              Suspected,
		malformed:           NotInterrupted,
		&net.OpError{Op: "listen", Err: syscall.EADDRINUSE}: NotInterrupted,
	} {
		assert.Equal(t, want, InterruptionOf(fmt.Errorf("%w while paying", err)), err)
	}
}

func TestTheTextOfAnErrorShowsAnInterruption(t *testing.T) {
	for text, want := range map[string]Interruption{
		"invalid connection":                                             Suspected,
		"driver: bad connection":                                         Suspected,
		"net/http: timeout awaiting response headers":                    Suspected,
		"request canceled (Client.Timeout exceeded while reading body)":  Suspected,
		`Post "https://bank.example": EOF`:                               Suspected,
		"read tcp 127.0.0.1:1->127.0.0.1:2: read: connection timed out":  Suspected,
		"rpc error: code = DeadlineExceeded desc = stream terminated":    Suspected,
		"rpc error: code = Unavailable desc = transport is closing":      Suspected,
		"kafka server: Request exceeded the user-specified time limit":   Suspected,
		"REQUEST_TIMED_OUT":                                              Suspected,
		"nats: timeout":                                                  Suspected,
		"etcdserver: request timed out":                                  Suspected,
		"(MaxTimeMSExpired) operation exceeded time limit":               Suspected,
		"signal: killed":                                                 Suspected,
		`order "dial tcp": i/o timeout`:                                  Suspected,
		"write tcp: i/o timeout, then dial tcp 127.0.0.1:1: i/o timeout": Suspected,

		"dial tcp 127.0.0.1:5432: i/o timeout":                                                 NotInterrupted,
		"dial tcp 127.0.0.1:5432: connect: connection timed out":                               NotInterrupted,
		"dial tcp: lookup db on 127.0.0.1:53: read udp 127.0.0.1:1->127.0.0.1:53: i/o timeout": NotInterrupted,
		"the order is cancelled":                                                               NotInterrupted,
		"no runtime output":                                                                    NotInterrupted,
		"Geoffrey has no funds":                                                                NotInterrupted,
	} {
		assert.Equal(t, want, InterruptionOf(errors.New(text)), text)
	}
}
