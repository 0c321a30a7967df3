package fencesqltest

import (
	"bufio"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/fencesql"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	envOwner    = "FENCESQL_TEST_OWNER" // an owner as JSON: the test binary is that process
	frozenTTL   = 5 * time.Second
	largeResult = "(in a large result)"
	afterTx     = "(before the unlock)"
)

// outcome is what Tx has said.
type outcome string

const (
	committed  outcome = "committed"
	stale      outcome = "stale"
	unknown    outcome = "unknown"
	rolledBack outcome = "rolled back"
)

func outcomeOf(err error) outcome {
	switch {
	case err == nil:
		return committed
	case errors.Is(err, fencesql.ErrCommitUnknown):
		return unknown
	case errors.Is(err, fencesql.ErrStale):
		return stale
	}
	return rolledBack
}

// stop is a step of Tx at which an owner freezes.
type stop struct {
	name   string
	before string    // a piece of the statement
	want   []outcome // once a later owner has been there
}

var stops = []stop{
	{"begin", "BEGIN", []outcome{stale}},
	{"claim", "INSERT INTO", []outcome{stale}},
	{"check", rowsRead, []outcome{rolledBack}},
	{"read", readBalance, []outcome{rolledBack}},
	{"large result", largeResult, []outcome{rolledBack}},
	{"write", "UPDATE wallet", []outcome{rolledBack}},
	// At the commit, not every driver shows why the connection was closed.
	{"commit", "COMMIT", []outcome{rolledBack, unknown}},
	{"unlock", afterTx, []outcome{committed}},
}

func TestLaterOwnersGoOnWithinATTLOfAFreeze(t *testing.T) {
	t.Parallel()
	backends := []backend{onPgx, onNative, onMariaDB}
	if !testing.Short() {
		backends = append(backends, onPq.at(sql.LevelRepeatableRead), onPooled.at(sql.LevelSerializable), onPooledNative.at(sql.LevelSerializable))
	}
	for _, b := range backends {
		for _, at := range stops {
			t.Run(at.name+"/"+b.name, func(t *testing.T) {
				t.Parallel()
				s := newSite(t, b)
				thaw := s.freezeOwner(at.before)
				awaitIdleLimit := func() {}
				if b.name == onMariaDB.name && at.want[0] == stale {
					awaitIdleLimit = s.watchNewestConnection()
				}
				began := time.Now()
				err := s.pool.Do(s.patient(t.Context()), resource, func(ctx context.Context) error { return s.store.Tx(ctx, add(10)) })
				require.NoError(t, err, "the frozen owner blocks")
				assert.Less(t, time.Since(began), 3*frozenTTL)

				awaitIdleLimit()
				got := thaw()
				require.Contains(t, at.want, got)
				if got == committed {
					require.EqualValues(t, 111, s.balance())
				} else {
					require.EqualValues(t, 110, s.balance())
				}
			})
		}
	}
}

// watchNewestConnection returns a function that waits until MariaDB has closed the connection of an
// owner that has just frozen. The idle limit ends at about the time of its lock, so an earlier thaw
// could have the claim cut off halfway.
func (s *site) watchNewestConnection() (awaitClosed func()) {
	const others = " FROM information_schema.processlist WHERE db = database() AND id <> connection_id()"
	isOpen := fmt.Sprint("SELECT count(*)", others, " AND id = ", s.number("SELECT max(id)"+others))
	return func() {
		require.Eventually(s.t, func() bool { return s.number(isOpen) == 0 }, patience, 10*time.Millisecond, "the owner's connection stays open")
	}
}

// SQLite has no idle limit, so the later owner may have to wait for the thaw.
func TestAFreezeLosesNoUpdateOnSQLite(t *testing.T) {
	t.Parallel()
	for _, at := range stops {
		t.Run(at.name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, onSQLite)
			thaw := s.freezeOwner(at.before)
			l, err := s.pool.Lock(s.patient(t.Context()), resource)
			require.NoError(t, err)
			later := background(func() error { return s.store.Tx(l.Context(), add(10)) })
			got := thaw()
			require.NoError(t, later())
			require.Equal(t, map[outcome]int64{committed: 111, stale: 110, rolledBack: 110}[got], s.balance(), got)
		})
	}
}

// owner is a process that adds 1 to the balance, and stops itself on the way.
type owner struct {
	Node, Driver, DSN string
	API               api
	Dialect           fencesql.Dialect
	Isolation         sql.IsolationLevel
	StopBefore        string
}

// freezeOwner returns once an owner is stopped by SIGSTOP. thaw lets it run to its end.
func (s *site) freezeOwner(before string) (thaw func() outcome) {
	config, err := json.Marshal(owner{s.node.URL(), string(s.driver), s.dsn, s.api, s.dialect, s.isolation, before})
	require.NoError(s.t, err)
	cmd := exec.CommandContext(s.t.Context(), os.Args[0])
	cmd.Env, cmd.Stderr = append(os.Environ(), envOwner+"="+string(config)), s.t.Output()
	stdin, err := cmd.StdinPipe()
	require.NoError(s.t, err)
	stdout, err := cmd.StdoutPipe()
	require.NoError(s.t, err)
	require.NoError(s.t, cmd.Start())
	s.t.Cleanup(func() { _ = cmd.Wait() })

	lines := bufio.NewScanner(stdout)
	lines.Scan()
	require.Equal(s.t, before, lines.Text(), "the owner has not come that far within its TTL")
	require.NoError(s.t, cmd.Process.Signal(syscall.SIGSTOP))
	var status syscall.WaitStatus
	_, err = syscall.Wait4(cmd.Process.Pid, &status, syscall.WUNTRACED, nil)
	require.NoError(s.t, err)
	return func() outcome {
		require.NoError(s.t, errors.Join(stdin.Close(), cmd.Process.Signal(syscall.SIGCONT)))
		lines.Scan()
		return outcome(lines.Text())
	}
}

func runOwner(config string) {
	var o owner
	if err := json.Unmarshal([]byte(config), &o); err != nil {
		log.Fatal(err)
	}
	if err := o.run(); err != nil {
		log.Fatal(err)
	}
}

func (o owner) run() error {
	awaitFreeze := sync.OnceFunc(func() {
		fmt.Println(o.StopBefore)
		_, _ = io.Copy(io.Discard, os.Stdin)
	})
	reach := func(step string) {
		if strings.Contains(step, o.StopBefore) {
			awaitFreeze()
		}
	}
	db, err := openSpy(o.API, o.Driver, o.DSN, reach)
	if err != nil {
		return err
	}
	bare, err := fencesql.New(db.DB, o.Dialect, fencesql.WithIsolation(o.Isolation))
	if err != nil {
		return err
	}
	pool, err := redlock.Open([]string{o.Node}, redlock.WithTTL(frozenTTL), redlock.WithNodeTimeout(frozenTTL/4), redlock.WithLogger(nil))
	if err != nil {
		return err
	}
	defer pool.Close()
	l, err := pool.Lock(context.Background(), resource, redlock.WithMaxWait(patience))
	if err != nil {
		return err
	}
	// The ctx does not end with the lock, as if the owner had not yet noticed the loss.
	err = store{bare, db}.Tx(context.WithoutCancel(l.Context()), func(ctx context.Context, tx txn) error {
		if o.StopBefore == largeResult {
			if err := readLargeResult(ctx, tx, func() { reach(largeResult) }); err != nil {
				return err
			}
		}
		return add(1)(ctx, tx)
	})
	if err == nil {
		reach(afterTx)
	}
	log.Print(err)
	fmt.Println(outcomeOf(err))
	return nil
}

// readLargeResult reads 64 MB, which is more than the sockets' buffers take.
func readLargeResult(ctx context.Context, tx txn, begun func()) error {
	rows, err := tx.query(ctx, "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 80) SELECT '"+
		strings.Repeat("x", 10_000)+"' FROM n a, n b")
	if err != nil {
		return err
	}
	for rows.Next() {
		begun()
	}
	return rows.Err()
}
