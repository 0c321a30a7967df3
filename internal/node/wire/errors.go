package wire

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/reason"
)

// ErrUnanswered marks commands until their reply is read, however their pipeline ends.
const ErrUnanswered = reason.Text("the connection ended before the reply")

// IsServerError says whether err is an error reply, as opposed to a connection that failed or spoke
// gibberish.
func IsServerError(err error) bool {
	var server redis.Error
	return errors.As(err, &server)
}

// IsTimeout says whether err means that the server did not answer in time, as opposed to a
// connection that was cut.
func IsTimeout(err error) bool {
	var network net.Error
	return errors.Is(err, context.DeadlineExceeded) || errors.As(err, &network) && network.Timeout()
}

// Recover turns a panic below a connection (a parser fed with nonsense, a user's dialer or
// credentials provider) into an error: that node has failed, nothing else has. It must be deferred
// directly.
func Recover(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("its connection panicked at %s: %v", reason.PanicSite(), p)
	}
}

// SafeError returns an error of a user's connection as one whose methods cannot panic.
func SafeError(err error) error {
	switch {
	case err == nil:
		return nil
	case IsTimeout(err):
		return os.ErrDeadlineExceeded
	}
	return reason.Text(err.Error())
}
