package drill

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/redlocktest"
	"github.com/spf13/cobra"
)

// The paused holder is a process of its own: this program with a hidden command. It reads requests
// from its standard input and writes replies to its standard output, as lines of JSON. It ends when
// its input ends. The nodes' URLs are in a request, so nobody can read their passwords in the list
// of processes.

const holderCommand = "drill-holder"

// holderRequest is what the drill sends to the holder's process. The first one has the settings,
// the others say what to do.
type holderRequest struct {
	Nodes    cli.NodeList
	TTL      time.Duration
	Timeout  nodeTimeout
	Space    keyspace
	Resource string
	History  string
	Do       string // "check" or "write"
}

// holderReply is what the holder's process answers.
type holderReply struct {
	Error string
	Held  bool
	Valid bool
	Token string
	Fence uint64

	Write bool // asks the drill to write to the store with Fence
}

func newHolder(stdin io.Reader, stdout io.Writer) *cobra.Command {
	return &cobra.Command{
		Use:    holderCommand,
		Hidden: true,
		Args:   cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			h := &holder{in: json.NewDecoder(stdin), out: json.NewEncoder(stdout)}
			if err := h.run(); err != nil && !errors.Is(err, io.EOF) {
				return h.out.Encode(holderReply{Error: cli.Reason(err)})
			}
			return nil
		},
	}
}

// holder is the part that runs in the holder's process.
type holder struct {
	in  *json.Decoder
	out *json.Encoder
}

const pausedName = "paused client"

func (h *holder) run() (err error) {
	// 1. Take the lock.
	var o holderRequest
	if err := h.in.Decode(&o); err != nil {
		return err
	}
	history, err := redlocktest.OpenHistory(o.History)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, history.Close()) }()
	record := history.Client(pausedName)
	ctx, stop := context.WithCancel(context.Background())
	var measuring sync.WaitGroup
	measuring.Go(func() { record.MeasureDelay(ctx) })
	defer func() { stop(); measuring.Wait() }()
	opts := append(o.Space.options(), o.Timeout.options()...)
	pool, err := o.Nodes.Open(append(opts, redlock.WithTTL(o.TTL), redlock.WithLabel(label(pausedName)),
		redlock.WithObserver(record.Observer()))...)
	if err != nil {
		return err
	}
	defer func() { _ = record.Close(pool) }()
	within, cancel := context.WithTimeout(ctx, o.TTL+o.Space.voteDelay()+2*time.Second)
	defer cancel()
	lock, err := record.Lock(within, pool, o.Resource)
	if err != nil {
		return err
	}
	if err := h.out.Encode(holderReply{Held: true, Valid: true, Token: lock.Token(), Fence: lock.Fence()}); err != nil {
		return err
	}

	// 2. Handle requests. "check" calls Valid at once, as the first thing after a pause.
	for {
		var o holderRequest
		if err := h.in.Decode(&o); err != nil {
			return err
		}
		a := holderReply{Held: true, Token: lock.Token(), Fence: lock.Fence()}
		switch o.Do {
		case "check":
			a.Valid = lock.Check()
		case "write":
			if err := lock.Write(ctx, h); err != nil {
				a.Error = cli.Reason(err)
			}
		}
		if err := h.out.Encode(a); err != nil {
			return err
		}
	}
}

// Increment asks the drill to write, because the drill has the store.
func (h *holder) Increment(_ context.Context, _ string, fence uint64) (int64, error) {
	if err := h.out.Encode(holderReply{Write: true, Fence: fence}); err != nil {
		return 0, err
	}
	var verdict struct {
		Value int64
		Stale bool
	}
	if err := h.in.Decode(&verdict); err != nil {
		return 0, err
	}
	if verdict.Stale {
		return 0, redlocktest.ErrStale
	}
	return verdict.Value, nil
}

// holderProcess is the holder's process as the drill sees it.
type holderProcess struct {
	cmd    *exec.Cmd
	in     io.WriteCloser
	out    *json.Decoder
	stderr bytes.Buffer
}

// startHolder starts the process. Its stop method ends it.
func (s *scenarioRun) startHolder() (*holderProcess, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	p := &holderProcess{cmd: exec.Command(self, holderCommand)}
	p.cmd.Stderr = &p.stderr
	// This way the holder does not get the terminal's signals, and Linux kills it if the drill
	// dies.
	p.cmd.SysProcAttr = cli.GroupAttr()
	if p.in, err = p.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	p.out = json.NewDecoder(bufio.NewReader(out))
	return p, p.cmd.Start()
}

func (p *holderProcess) send(message any) error { return json.NewEncoder(p.in).Encode(message) }

func (p *holderProcess) ask(message any) (holderReply, error) {
	if err := p.send(message); err != nil {
		return holderReply{}, err
	}
	return p.receive()
}

// receive waits for an answer. pausedHolder kills the process if the drill is interrupted, so
// receive then returns.
func (p *holderProcess) receive() (holderReply, error) {
	var a holderReply
	if err := p.out.Decode(&a); err != nil {
		return a, fmt.Errorf("no answer from the holder's process: %w %s", err, p.stderr.String())
	}
	return a, nil
}

// stop ends the process. The process gets time to record how long it stood still; after that stop
// kills it.
func (p *holderProcess) stop() {
	_ = resume(p.cmd.Process.Pid) // a paused process does not notice the end of its input
	_ = p.in.Close()
	const patience = 5 * time.Second
	defer time.AfterFunc(patience, func() { _ = p.cmd.Process.Kill() }).Stop()
	_ = p.cmd.Wait()
}
