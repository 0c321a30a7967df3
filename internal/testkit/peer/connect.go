package peer

import (
	"context"
	"net"
	"net/http/httptrace"
)

// Connect runs the TCP connect of a fake dialer, and shows it to the hooks in ctx as net.Dialer
// does.
func Connect(ctx context.Context, connect func() error) error {
	hooks := httptrace.ContextClientTrace(ctx)
	if hooks == nil {
		return connect()
	}
	hooks.ConnectStart("tcp", "")
	err := connect()
	hooks.ConnectDone("tcp", "", err)
	return err
}

// LoseSYN is a dialer whose TCP connect gets no answer.
func LoseSYN(ctx context.Context, network, _ string) (net.Conn, error) {
	return nil, Connect(ctx, func() error {
		<-ctx.Done()
		return &net.OpError{Op: "dial", Net: network, Err: ctx.Err()}
	})
}
