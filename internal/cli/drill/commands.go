package drill

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/lazy"
)

// nodeCommands are the user's commands that stop, start and fail over a node. sh runs them, with
// the node in place of {node} and the like.
type nodeCommands struct {
	stop, start string
	failover    string
	timeout     time.Duration // of each command
	log         *cli.Logger   // gets their output
}

var (
	placeholder        = lazy.Regexp(`\{(node|addr|(replica-)?(host|port))\}`)
	addrPlaceholder    = lazy.Regexp(`\{(addr|(replica-)?(host|port))\}`)
	replicaPlaceholder = lazy.Regexp(`\{replica-(host|port)\}`)
	// shellSafe matches what is the same in a shell without quotes.
	shellSafe = lazy.Regexp(`^[A-Za-z0-9._:/%+@\[\]-]*$`)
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
		if flag != "--failover-cmd" && replicaPlaceholder().MatchString(text) {
			return cli.Usagef("%s: {replica-host} and {replica-port} are for --failover-cmd: use {host} and {port}", flag)
		}
		if !placeholder().MatchString(text) && o.Len() > 1 {
			return cli.Usagef("%s does not say which node: use {node} (its number in the list, from 1), "+
				"{host}, {port} or {addr} (host:port, or the path of a socket)", flag)
		}
		if flag == "--failover-cmd" && o.Target(o.Len()-1).Slot.InCluster() && !addrPlaceholder().MatchString(text) {
			return cli.Usagef("%s does not say which shard: use {host} and {port} for its master, or {replica-host} and {replica-port}", flag)
		}
		for i := range o.Len() {
			if o.follows(i) {
				continue // it will be an IP address and a port
			}
			host, port, _ := net.SplitHostPort(o.Nodes.Addr(i)) // both empty for a unix socket
			if host+port == "" && (strings.Contains(text, "{host}") || strings.Contains(text, "{port}")) {
				return cli.Usagef("%s: node %d has a socket, so it has no {host} and {port}: use {node} or {addr}", flag, i+1)
			}
			if !shellSafe().MatchString(o.Nodes.Addr(i)) {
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

// expand replaces the placeholders in a command for node i.
func expand(ctx context.Context, text string, o *userNodes, i int) (string, error) {
	addr, err := o.serverAddr(ctx, i)
	if err != nil {
		return "", err
	}
	var replica string
	if replicaPlaceholder().MatchString(text) {
		master := o.NewClient(i)
		defer master.Close()
		if replica, err = findReplica(ctx, master, o.Target(i).Slot.InCluster()); err != nil {
			return "", fmt.Errorf("cannot find a replica of node %d: %s", i+1, o.Redact(err.Error()))
		}
	}
	host, port, _ := net.SplitHostPort(addr) // both empty for a unix socket
	replicaHost, replicaPort, _ := net.SplitHostPort(replica)
	return strings.NewReplacer("{node}", strconv.Itoa(i+1), "{host}", host, "{port}", port, "{addr}", addr,
		"{replica-host}", replicaHost, "{replica-port}", replicaPort).Replace(text), nil
}

// run runs a command for node i, and returns its output. If the command fails, run shows that. If
// the drill is interrupted, run still waits for the command.
func (c nodeCommands) run(ctx context.Context, flag, text string, o *userNodes, i int) (output commandOutput, _ error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.timeout)
	defer cancel()
	text, err := expand(ctx, text, o, i)
	if err != nil {
		return output, err
	}
	cmd := exec.CommandContext(ctx, "sh", "-c", text)

	// Write the output to a file. A server that the command has started may never close a pipe, and
	// Run would wait for that.
	out, err := os.CreateTemp("", "redlock-drill")
	if err != nil {
		return output, err
	}
	defer func() {
		_ = out.Close()
		_ = os.Remove(out.Name())
	}()
	cmd.Stdout, cmd.Stderr = out, out
	setOwnGroup(cmd) // Ctrl-C must not end it: the drill may need it to start the nodes again
	err = cmd.Run()
	if output = (commandOutput{flag, i, readOutput(out, o.RedactOutput)}); err == nil {
		return output, nil
	}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = fmt.Errorf("not done after %v (see --cmd-timeout)", c.timeout)
	}
	o.showOutput(output)
	return output, fmt.Errorf("%s for node %d: %w", flag, i+1, err)
}
