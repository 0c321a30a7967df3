package peer

import (
	"bufio"
	"context"
	"net"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/redlock/redlock/internal/resp"
)

// Sentinel is the state of a fake Redis Sentinel. It gives the same answers for every master name.
// The zero value is dead.
type Sentinel struct {
	Master   string          // host:port
	Epoch    int             // of its configuration
	Others   []time.Duration // for how long each other Sentinel has been silent
	Replicas []time.Duration // likewise
	Delay    time.Duration   // of each connection's first reply
	Password string
	Raw      map[string]string // replaces the replies to these subcommands of SENTINEL
}

// DialSentinel connects to a Sentinel, which calls state for each command. Its goroutine ends with
// the connection, or during the delay with ctx.
func DialSentinel(ctx context.Context, state func() Sentinel) (net.Conn, error) {
	if state().Master == "" {
		return nil, syscall.ECONNREFUSED
	}
	near, far := net.Pipe()
	go func() {
		defer far.Close()
		if delay := state().Delay; delay > 0 {
			select {
			case <-time.After(delay):
			case <-ctx.Done():
				return
			}
		}
		for in, password := bufio.NewReader(far), ""; ; {
			args, err := resp.ReadCommand(in)
			if err != nil {
				return
			}
			if strings.EqualFold(args[0], "auth") {
				password = args[len(args)-1]
			}
			_, _ = far.Write(state().reply(args, password))
		}
	}()
	return near, nil
}

func (s Sentinel) reply(args []string, password string) []byte {
	switch name := strings.ToLower(args[0]); {
	case password != s.Password:
		return []byte("-NOAUTH Authentication required.\r\n")
	case name == "auth":
		return []byte("+OK\r\n")
	case name == "subscribe":
		return append(resp.AppendBulk(resp.AppendBulk(resp.AppendArray(nil, 3), name), args[len(args)-1]), ":1\r\n"...)
	case name == "ping":
		return resp.AppendCommand(nil, "pong", "")
	case name != "sentinel" || len(args) < 2:
	case s.Raw[args[1]] != "":
		return []byte(s.Raw[args[1]])
	case args[1] == "get-master-addr-by-name":
		host, port, _ := net.SplitHostPort(s.Master)
		return resp.AppendCommand(nil, host, port)
	case args[1] == "master":
		return resp.AppendCommand(nil, "config-epoch", strconv.Itoa(s.Epoch))
	case args[1] == "sentinels":
		return silences("last-hello-message", s.Others)
	case args[1] == "replicas":
		return silences("last-ok-ping-reply", s.Replicas)
	}
	return []byte("-ERR unknown command\r\n")
}

// silences returns a list of instances that have one field each.
func silences(field string, all []time.Duration) []byte {
	out := resp.AppendArray(nil, len(all))
	for _, d := range all {
		out = resp.AppendCommand(out, field, strconv.FormatInt(d.Milliseconds(), 10))
	}
	return out
}
