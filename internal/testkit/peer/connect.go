package peer

import (
	"context"
	"net"
	"net/http/httptrace"
	"time"
)

// Resolve is the DNS lookup of a fake dialer, which takes so long. It shows that to the hooks in
// ctx, and fails if ctx ends, as net.Dialer does.
func Resolve(ctx context.Context, takes time.Duration) error {
	if hooks := httptrace.ContextClientTrace(ctx); hooks != nil {
		hooks.DNSStart(httptrace.DNSStartInfo{})
		defer hooks.DNSDone(httptrace.DNSDoneInfo{})
	}
	select {
	case <-time.After(takes):
		return nil
	case <-ctx.Done():
		return &net.DNSError{Err: "no answer", UnwrapErr: ctx.Err(), IsTimeout: ctx.Err() == context.DeadlineExceeded}
	}
}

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
