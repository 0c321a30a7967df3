package reason

import (
	"errors"
	"io"
	"net"
	"os"
	"slices"
)

// HungUp is the reason of a node whose new connection was closed from the other end.
type HungUp string

// Error is the text.
func (h HungUp) Error() string { return string(h) }

// IsHangUp returns whether the other end has closed or reset the connection.
func IsHangUp(err error) bool {
	var op *net.OpError
	if errors.As(err, &op) {
		return (op.Op == "read" || op.Op == "write") && !op.Timeout()
	}
	var call *os.SyscallError // go-redis takes the OpError off an error of its login
	if errors.As(err, &call) {
		return slices.Contains([]string{"read", "write", "wsarecv", "wsasend"}, call.Syscall) && !call.Timeout()
	}
	return errors.As(err, new(HungUp)) ||
		errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.ErrClosedPipe)
}
