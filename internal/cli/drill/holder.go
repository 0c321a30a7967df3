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
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/redlocktest"
	"github.com/spf13/cobra"
)

// The paused holder is a process of its own: this program with a hidden command. It reads requests from its standard input and writes
// replies to its standard output, as lines of JSON. It ends when its input ends. The nodes' URLs are in a request, so nobody can read their
// passwords in the list of processes.

const holderCommand = "drill-holder"

// holderRequest is what the drill sends to the holder's process. The first one has the settings, the others say what to do.
type holderRequest struct {
	Nodes    cli.NodeList
	TTL      time.Duration
	Timeout  time.Duration // of a node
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
	measured := make(chan struct{})
	go func() {
		defer close(measured)
		record.MeasureDelay(ctx)
	}()
	defer func() { stop(); <-measured }()
	pool, err := o.Nodes.Open(append(o.Space.options(), redlock.WithTTL(o.TTL), redlock.WithNodeTimeout(o.Timeout), redlock.WithLabel(label(pausedName)),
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
	p.cmd.SysProcAttr = cli.GroupAttr() // so it does not get the terminal's signals, and Linux kills it if the drill dies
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

func (p *holderProcess) send(o holderRequest) error { return json.NewEncoder(p.in).Encode(o) }

// receive waits for an answer. pausedHolder kills the process if the drill is interrupted, so receive then returns.
func (p *holderProcess) receive() (holderReply, error) {
	var a holderReply
	if err := p.out.Decode(&a); err != nil {
		return a, fmt.Errorf("no answer from the holder's process: %w %s", err, p.stderr.String())
	}
	return a, nil
}

// stop ends the process. The process gets time to record how long it stood still; after that stop kills it.
func (p *holderProcess) stop() {
	_ = resume(p.cmd.Process.Pid) // a paused process does not notice the end of its input
	_ = p.in.Close()
	const patience = 5 * time.Second
	defer time.AfterFunc(patience, func() { _ = p.cmd.Process.Kill() }).Stop()
	_ = p.cmd.Wait()
}

// list returns the nodes, with their passwords.
func (s *scenarioRun) list() (all cli.NodeList) {
	if o, real := s.nodes.(*userNodes); real {
		return o.List
	}
	for i := range s.nodes.Len() {
		all.URLs = append(all.URLs, "redis://"+s.nodes.Addr(i))
	}
	return all
}

// pausedHolder stops the holder's process until its lock has expired.
func pausedHolder(s *scenarioRun) error {
	b, err := s.newClient("client B", false)
	if err != nil {
		return err
	}
	if err := s.waitReady(b); err != nil {
		return err
	}
	p, err := s.startHolder()
	if err != nil {
		return err
	}
	defer p.stop()
	defer context.AfterFunc(s.ctx, func() { _ = p.cmd.Process.Kill() })()
	paused := &client{name: pausedName}

	// 1. The process has the lock, and nobody else gets it.
	s.step("a process locks", "%s", s.resource)
	if err := p.send(holderRequest{Nodes: s.list(), TTL: s.ttl, Timeout: s.nodeTimeout, Space: s.keyspace, Resource: s.resource, History: s.path}); err != nil {
		return err
	}
	held, err := p.receive()
	if err != nil {
		return err
	}
	if !held.Held {
		return fmt.Errorf("the holder's process did not get the lock: %s", held.Error)
	}
	s.timeline.event(time.Now(), green, "acquired", "fence %d", held.Fence)
	r := s.startContender(b)
	defer r.stop()
	s.showFor(s.ttl / 2)
	s.checkShutOut(r, nil)

	// 2. Pause it. The next request already waits for it.
	s.step("pause the process", "(SIGSTOP)")
	s.recordFault("paused", -1, paused)
	if err := pause(p.cmd.Process.Pid); err != nil {
		return err
	}
	stopped := time.Now()
	store := redlocktest.NewStore()
	if err := p.send(holderRequest{Do: "check"}); err != nil {
		return err
	}
	lock, err := s.acquire(b)
	s.promise("next", "the next client gets the lock after it has expired", err == nil)
	if err != nil {
		return err
	}
	wrote := lock.Write(s.ctx, store) == nil
	s.timeline.event(time.Now(), plain, "wrote", "to the store, with fence %d", lock.Fence())
	s.showFor(s.ttl*3/2 - time.Since(stopped))

	// 3. Let it go on.
	s.step("let it go on", "after %.1f s (SIGCONT); first it calls Valid()", time.Since(stopped).Seconds())
	if err := resume(p.cmd.Process.Pid); err != nil {
		return err
	}
	s.recordHealed("paused", -1, paused)
	first, err := p.receive()
	if err != nil {
		return err
	}
	s.timeline.event(time.Now(), plain, "Valid()", "returns %v", first.Valid)
	s.promise("invalid", "after the pause, the first call of Valid() returns false", !first.Valid)

	// 4. Let it write all the same.
	refused, err := s.lateWrite(p, store)
	if err != nil {
		return err
	}
	s.timeline.event(time.Now(), plain, "late write", "with fence %d: refused: %v", held.Fence, refused)
	s.promise("fenced", "a store that checks the fence refuses the late write", wrote && refused && lock.Fence() > held.Fence && store.Value(s.resource) == 1)
	_, told := s.lossOf(held.Token)
	s.promise("lost", "the holder is told of the loss", told)
	s.promise("undisturbed", "the next client still has the lock", lock.Check())
	s.release(b, lock)
	return nil
}

// lateWrite lets the holder write to the store. It returns whether the store refused.
func (s *scenarioRun) lateWrite(p *holderProcess, store *redlocktest.MemoryStore) (refused bool, err error) {
	if err := p.send(holderRequest{Do: "write"}); err != nil {
		return false, err
	}
	asked, err := p.receive()
	if err != nil {
		return false, err
	}
	if !asked.Write {
		return false, fmt.Errorf("the holder's process did not write: %s", asked.Error)
	}
	value, err := store.Increment(s.ctx, s.resource, asked.Fence)
	refused = errors.Is(err, redlocktest.ErrStale)
	if err := json.NewEncoder(p.in).Encode(map[string]any{"Value": value, "Stale": refused}); err != nil {
		return false, err
	}
	_, err = p.receive()
	return refused, err
}
