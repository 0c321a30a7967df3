package movetest

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/examples/fenced"
	"github.com/redlock/redlock/examples/move"
	"github.com/redlock/redlock/fencesql"
	_ "modernc.org/sqlite"
)

const (
	resource  = "account"
	envWorker = "MOVE_TEST_WORKER" // a worker as JSON: the test binary is that process
	patience  = 2 * time.Minute
)

const bothScript = "../../examples/move/both.sh"

type keyspace struct {
	Nodes  []string
	Prefix string
	Guard  time.Duration
}

func (k keyspace) open() (*redlock.Pool, error) {
	return redlock.Open(k.Nodes, redlock.WithKeyPrefix(k.Prefix), redlock.WithRestartGuard(k.Guard), redlock.WithNodeTimeout(2*time.Second),
		redlock.WithLogger(nil))
}

func (k keyspace) flags() string {
	return fmt.Sprintf("--nodes %s --prefix %s --guard %v", strings.Join(k.Nodes, ","), k.Prefix, k.Guard)
}

type step int

const (
	oldOnly step = iota + 1
	both
	newOnly
)

// worker is a process that increments a fenced record until its input ends. It prints a line for
// each increment, and exits at any error.
type worker struct {
	From, To keyspace
	Store    string
	SQLite   string // if set, the DSN of a database that is the store
	Step     step
	Script   bool // step 2 is both.sh
}

func runWorker(config string) error {
	var w worker
	if err := json.Unmarshal([]byte(config), &w); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	store := fenced.Records{Client: redis.NewClient(&redis.Options{Addr: w.Store})}
	if fence, err := strconv.ParseUint(os.Getenv("REDLOCK_FENCE"), 10, 64); err == nil {
		// This process is the command of both.sh.
		return increment(ctx, store, fence)
	}
	from, errFrom := w.From.open()
	to, errTo := w.To.open()
	if err := errors.Join(errFrom, errTo); err != nil {
		return err
	}
	defer from.Close()
	defer to.Close()
	running, stop := context.WithCancel(ctx)
	defer stop()
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	for running.Err() == nil {
		if err := w.turn(ctx, from, to, store); err != nil {
			return err
		}
		fmt.Println()
	}
	return ctx.Err()
}

func (w worker) turn(ctx context.Context, from, to *redlock.Pool, store fenced.Records) error {
	plain := func(ctx context.Context) error { return increment(ctx, store, redlock.FromContext(ctx).Fence()) }
	if w.SQLite != "" {
		plain = w.incrementRow
	}
	switch {
	case w.Step == oldOnly:
		return from.Do(ctx, resource, plain)
	case w.Step == newOnly:
		return to.Do(ctx, resource, plain)
	case w.SQLite != "":
		return from.Do(ctx, resource, func(ctx context.Context) error { return to.Do(ctx, resource, plain) })
	case w.Script:
		cmd := exec.CommandContext(ctx, bothScript, resource, "--", os.Args[0])
		cmd.Env, cmd.Stderr = append(os.Environ(), "FROM="+w.From.flags(), "TO="+w.To.flags()), os.Stderr
		return cmd.Run()
	}
	return move.Both(ctx, from, to, resource, func(ctx context.Context, fence uint64) error { return increment(ctx, store, fence) })
}

// incrementRow is increment with fencesql. It reads and writes in two transactions, so that a
// second owner could come between them.
func (w worker) incrementRow(ctx context.Context) error {
	db, err := sql.Open("sqlite", w.SQLite)
	if err != nil {
		return err
	}
	defer db.Close()
	store, err := fencesql.New(db, fencesql.SQLite)
	if err != nil {
		return err
	}
	var count int
	err = store.Tx(ctx, func(ctx context.Context, tx *sql.Tx) error {
		return tx.QueryRowContext(ctx, "SELECT n FROM counter").Scan(&count)
	})
	if err != nil {
		return err
	}
	time.Sleep(10 * time.Millisecond)
	return store.Tx(ctx, func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "UPDATE counter SET n = ?", count+1)
		return err
	})
}

// increment fails with ErrStale if two owners overlap, or if a fence is below an earlier one.
func increment(ctx context.Context, store fenced.Records, fence uint64) error {
	value, err := store.Claim(ctx, resource, fence)
	if err != nil {
		return err
	}
	count, _ := strconv.Atoi(value) // empty at first
	time.Sleep(10 * time.Millisecond)
	return store.Write(ctx, resource, fence, strconv.Itoa(count+1))
}
