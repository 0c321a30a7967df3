package servers

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/resp"
)

// errEnded is returned by await if the process that it waits for has ended.
var errEnded = errors.New("redis-server has ended")

// probe asks a server one question on its own connection. A client with a pool would not do: after
// a refusal it waits before it dials again, and it reports each refusal on stderr.
type probe struct {
	addr     string
	user     string // "" for the default user
	password string
}

// ping returns nil if the server is up and ready.
func (p probe) ping(ctx context.Context) error {
	reply, err := p.ask(ctx, "PING")
	if err == nil && reply != "PONG" {
		err = fmt.Errorf("PING was answered by %q", reply)
	}
	return err
}

// info returns one field of the server's INFO.
func (p probe) info(ctx context.Context, field string) (string, error) {
	info, err := p.ask(ctx, "INFO", "server")
	if err != nil {
		return "", err
	}
	for line := range strings.Lines(info) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok && name == field {
			return value, nil
		}
	}
	return "", fmt.Errorf("INFO has no %s", field)
}

// ask takes at most a second, so that a caller who waits for the server can ask again.
func (p probe) ask(ctx context.Context, command ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	var dialer net.Dialer
	conn, err := dialer.DialContext(ctx, "tcp", p.addr)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	deadline, _ := ctx.Deadline()
	if err := conn.SetDeadline(deadline); err != nil {
		return "", err
	}
	replies := bufio.NewReader(conn)
	if p.password != "" {
		login := []string{"AUTH", p.password}
		if p.user != "" {
			login = []string{"AUTH", p.user, p.password}
		}
		if _, err := exchange(conn, replies, login...); err != nil {
			return "", err
		}
	}
	return exchange(conn, replies, command...)
}

// exchange sends a command and returns the text of its reply.
func exchange(w io.Writer, replies *bufio.Reader, command ...string) (string, error) {
	if _, err := w.Write(resp.AppendCommand(nil, command...)); err != nil {
		return "", err
	}
	reply, err := resp.Read(replies)
	if reply.Kind == resp.Error {
		return "", errors.New(reply.Text)
	}
	return reply.Text, err
}

// awaitRefusal returns once nobody accepts connections at addr.
func awaitRefusal(ctx context.Context, addr string) error {
	dialer := net.Dialer{Timeout: time.Second}
	return await(ctx, nil, func(ctx context.Context) error {
		conn, err := dialer.DialContext(ctx, "tcp", addr)
		if err != nil {
			return nil
		}
		_ = conn.Close()
		return errors.New("it still accepts connections")
	})
}

// await calls ask until that returns nil. It gives up when ended is closed or ctx ends.
func await(ctx context.Context, ended <-chan struct{}, ask func(ctx context.Context) error) error {
	pause := time.NewTicker(5 * time.Millisecond)
	defer pause.Stop()
	for {
		err := ask(ctx)
		if err == nil {
			return nil
		}
		select {
		case <-ended:
			return errEnded
		case <-ctx.Done():
			return fmt.Errorf("not in time: %w", err)
		case <-pause.C:
		}
	}
}
