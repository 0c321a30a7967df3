package drill

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/cli"
)

// nodeCommands are the user's commands that stop, start and fail over a node. sh runs them, with
// the node in place of {node} and the like.
type nodeCommands struct {
	stop, start string
	failover    string
	timeout     time.Duration // of each command
}

var (
	placeholder     = regexp.MustCompile(`\{(node|host|port|addr)\}`)
	addrPlaceholder = regexp.MustCompile(`\{(host|port|addr)\}`)
	// shellSafe matches what is the same in a shell without quotes.
	shellSafe = regexp.MustCompile(`^[A-Za-z0-9._:/%+@\[\]-]*$`)
)

func (c nodeCommands) isEmpty() bool { return c.stop+c.start+c.failover == "" }

// check refuses commands that do not say for which node they are, or that the shell would read in
// another way.
func (c nodeCommands) check(o *userNodes) error {
	if (c.stop == "") != (c.start == "") {
		return cli.Usagef("give both --stop-cmd and --start-cmd, because the drill must start every node that it stops")
	}
	for flag, text := range map[string]string{"--stop-cmd": c.stop, "--start-cmd": c.start, "--failover-cmd": c.failover} {
		if text == "" {
			continue
		}
		if !placeholder.MatchString(text) && o.Len() > 1 {
			return cli.Usagef("%s does not say which node: use {node} (its number in the list, from 1), "+
				"{host}, {port} or {addr} (host:port, or the path of a socket)", flag)
		}
		if flag == "--failover-cmd" && o.Target(o.Len()-1).Slot.InCluster() && !addrPlaceholder.MatchString(text) {
			return cli.Usagef("%s does not say which shard: use {host}, {port} or {addr}, which are those of the master of the drill's slot", flag)
		}
		for i := range o.Len() {
			if o.follows(i) {
				continue // it will be an IP address and a port
			}
			host, port, _ := net.SplitHostPort(o.Nodes.Addr(i)) // both empty for a unix socket
			if host+port == "" && (strings.Contains(text, "{host}") || strings.Contains(text, "{port}")) {
				return cli.Usagef("%s: node %d has a socket, so it has no {host} and {port}: use {node} or {addr}", flag, i+1)
			}
			if !shellSafe.MatchString(o.Nodes.Addr(i)) {
				return cli.Usagef("%s: the address of node %d has a character with a meaning in a shell: use another address", flag, i+1)
			}
		}
	}
	return nil
}

func hasShell() bool {
	_, err := exec.LookPath("sh")
	return err == nil
}

// expand replaces {node}, {host}, {port} and {addr}.
func expand(text string, i int, addr string) string {
	host, port, _ := net.SplitHostPort(addr) // both empty for a unix socket
	return strings.NewReplacer("{node}", strconv.Itoa(i+1), "{host}", host, "{port}", port, "{addr}", addr).Replace(text)
}

// run runs a command for node i. If it fails, the error has its output, without the passwords of
// the nodes' URLs. If the drill is interrupted, run still waits for the command.
func (c nodeCommands) run(ctx context.Context, flag, text string, o *userNodes, i int) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.timeout)
	defer cancel()
	addr, err := o.serverAddr(ctx, i)
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "sh", "-c", expand(text, i, addr))

	// Write the output to a file. A server that the command has started may never close a pipe, and
	// Run would wait for that.
	out, err := os.CreateTemp("", "redlock-drill")
	if err != nil {
		return err
	}
	defer func() {
		_ = out.Close()
		_ = os.Remove(out.Name())
	}()
	cmd.Stdout, cmd.Stderr = out, out
	setOwnGroup(cmd) // Ctrl-C must not end it: the drill may need it to start the nodes again
	err = cmd.Run()
	if err == nil {
		return nil
	}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = fmt.Errorf("not done after %v (see --cmd-timeout)", c.timeout)
	}
	said := strings.Join(strings.FieldsFunc(o.Redact(lastOutput(out)), func(r rune) bool { return r == '\n' || r == '\r' }), " | ")
	if said == "" {
		said = "no output"
	}
	return fmt.Errorf("%s for node %d: %w: %s", flag, i+1, err, said)
}

// lastOutput returns the end of a command's output.
func lastOutput(f *os.File) string {
	const most = 2000
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return ""
	}
	text := make([]byte, min(size, most))
	n, _ := f.ReadAt(text, max(0, size-most))
	return strings.TrimSpace(strings.ToValidUTF8(string(text[:n]), "?"))
}
