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
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return (op.Op == "read" || op.Op == "write") && !op.Timeout()
	}
	// go-redis takes the OpError off an error of its login.
	if call, ok := errors.AsType[*os.SyscallError](err); ok {
		return slices.Contains([]string{"read", "write", "wsarecv", "wsasend"}, call.Syscall) && !call.Timeout()
	}
	return errors.As(err, new(HungUp)) ||
		errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.ErrClosedPipe)
}
