package defaults

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/fencesql"
	"github.com/stretchr/testify/require"
)

// A script tells the first owner what to do, also in another process.
type script struct {
	Row, Call int // indices of table and calls
	Nodes     []string
	Database  address
	accounts
}

// owner is the first owner: a service that handles one request.
type owner struct {
	script
	row
	call    call
	pool    *redlock.Pool
	bank    *bank
	request context.Context
	hangUp  context.CancelFunc
	inPlace func() // tells the test that the event may come

	working atomic.Pointer[context.Context] // the ctx of the transaction
	closing sync.WaitGroup                  // calls of Close and Shutdown
}

func newOwner(ctx context.Context, s script, inPlace func()) (o *owner, err error) {
	o = &owner{script: s, row: table[s.Row], call: calls[s.Call], inPlace: inPlace}
	if o.bank, err = s.Database.open(); err != nil {
		return nil, err
	}
	if o.pool, err = redlock.Open(s.Nodes); err != nil {
		o.bank.close()
		return nil, err
	}
	if o.event.deadline {
		o.request, o.hangUp = context.WithTimeout(ctx, timeLimit)
	} else {
		o.request, o.hangUp = context.WithCancel(ctx)
	}
	return o, nil
}

func (o *owner) handle() (out outcome) {
	err := o.call.lock(o.request, o, func(ctx context.Context) error {
		err := o.function(ctx)
		out.WorkEnded = time.Now()
		out.RolledBack = o.call.kind == fenced && err != nil && !errors.Is(err, fencesql.ErrCommitUnknown)
		out.Committed = err == nil
		return err
	})
	out.Returned, out.Result, out.Error = time.Now(), resultOf(err), fmt.Sprint(err)
	return out
}

// function runs under the lock.
func (o *owner) function(ctx context.Context) error {
	if o.event.ownTimeout {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeLimit)
		defer cancel()
	}
	o.working.Store(&ctx)
	if o.event.keepsRequest && o.call.kind != fenced { // fencesql needs the lock's ctx
		ctx = o.request
	}
	err := o.call.transact(ctx, o.bank, func(ctx context.Context, tx session) error {
		if o.event.keepsRequest {
			ctx = o.request
		}
		return o.work.inTx(ctx, tx, o)
	})
	if err == nil && o.work.after != nil {
		o.work.after(ctx, o)
	}
	return err
}

// outcome is what the first owner has seen.
type outcome struct {
	Result                result
	Error                 string
	Committed, RolledBack bool // what the transaction has said; neither if it does not know
	WorkEnded, Returned   time.Time
}

// A result names all that an error matches, of what callers test for.
type result string

const (
	ok       result = "nil"
	canceled result = "[Canceled]"
	timedOut result = "[DeadlineExceeded]"
	lost     result = "[ErrLost]"
	failed   result = "[]"
)

func resultOf(err error) result {
	if err == nil {
		return ok
	}
	var matches []string
	for _, known := range []struct {
		name string
		err  error
	}{
		{"Canceled", context.Canceled}, {"DeadlineExceeded", context.DeadlineExceeded}, {"ErrLost", redlock.ErrLost},
		{"ErrHeld", redlock.ErrHeld}, {"ErrNoQuorum", redlock.ErrNoQuorum}, {"ErrClosed", redlock.ErrClosed},
		{"ErrCommitUnknown", fencesql.ErrCommitUnknown},
	} {
		if errors.Is(err, known.err) {
			matches = append(matches, known.name)
		}
	}
	return result(fmt.Sprint(matches))
}

// running is a first owner at work, in this process or in another.
type running struct {
	inPlace atomic.Bool
	early   func() bool // whether a time limit has run out already
	cause   func()      // of the event
	outcome chan outcome
}

func startOwner(t *testing.T, s script) *running {
	r := &running{outcome: make(chan outcome, 1)}
	o, err := newOwner(t.Context(), s, func() { r.inPlace.Store(true) })
	require.NoError(t, err)
	t.Cleanup(func() {
		_ = o.pool.Close()
		o.closing.Wait()
		o.bank.close()
	})
	r.early = func() bool { return cmp.Or(o.request.Err(), (*o.working.Load()).Err()) != nil }
	r.cause = func() { o.event.cause(o) }
	go func() { r.outcome <- o.handle() }()
	return r
}

// scriptEnv makes the test binary a first owner.
const scriptEnv = "REDLOCK_TEST_OWNER"

// startProcess is startOwner for SIGTERM. The process prints null for each call of inPlace, and
// then its outcome.
func startProcess(t *testing.T, s script) *running {
	text, err := json.Marshal(s)
	require.NoError(t, err)
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env, cmd.Stderr = append(os.Environ(), scriptEnv+"="+string(text)), os.Stderr
	_, err = cmd.StdinPipe() // see runProcess
	require.NoError(t, err)
	stdout, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())

	r := &running{outcome: make(chan outcome, 1), early: func() bool { return false }}
	r.cause = func() { require.NoError(t, cmd.Process.Signal(syscall.SIGTERM)) }
	var reading sync.WaitGroup
	t.Cleanup(reading.Wait)
	reading.Go(func() {
		var out *outcome
		for lines := json.NewDecoder(stdout); lines.Decode(&out) == nil && out == nil; {
			r.inPlace.Store(true)
		}
		err := cmd.Wait()
		r.outcome <- *cmp.Or(out, &outcome{Error: fmt.Sprint("the process has ended: ", err)})
	})
	return r
}

// runProcess returns as soon as the call has, without Close or any other wait.
func runProcess(text string) error {
	go func() { // ends the process if the test has died
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(1)
	}()
	var s script
	if err := json.Unmarshal([]byte(text), &s); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	o, err := newOwner(ctx, s, func() { fmt.Println("null") })
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(o.handle())
}
