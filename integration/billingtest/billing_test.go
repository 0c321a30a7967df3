//go:build unix

// Package billingtest runs examples/billing in processes, on real Redis servers and PostgreSQL.
package billingtest

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/examples/billing"
	"github.com/redlock/redlock/fencesql"
	"github.com/redlock/redlock/integration/databases"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

const (
	envHost  = "BILLING_TEST_HOST" // a host as JSON: the test binary is that process
	accounts = 10
	nights   = 3 // that are due when a test begins
	ttl      = 6 * time.Second
	pause    = 200 * time.Millisecond
	patience = time.Minute // for what must happen; it only ends a hang
)

var postgres = databases.Set{NoSync: true}

func TestMain(m *testing.M) {
	if config := os.Getenv(envHost); config != "" {
		if err := runHost(config); err != nil {
			log.Fatal(err)
		}
		return
	}
	m.Run()
	if err := postgres.Close(); err != nil {
		panic(err)
	}
}

func TestAHostCatchesUpAtItsStart(t *testing.T) {
	s := newSite(t)
	s.Pause = time.Hour
	s.startHost()
	s.requireAllBilledOnce()
}

func TestAnotherHostFinishesANightThatWasCutShort(t *testing.T) {
	for name, end := range map[string]syscall.Signal{"SIGTERM": syscall.SIGTERM, "a crash": syscall.SIGKILL} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			blocker, err := s.db.Begin()
			require.NoError(t, err)
			defer blocker.Rollback()
			_, err = blocker.Exec("UPDATE account SET fee = fee WHERE id = 'a5'")
			require.NoError(t, err)

			first := s.startHost()
			s.await("the charge of a5 is under way",
				"SELECT count(*) > 0 FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'")
			s.startHost()
			s.startHost()
			require.NoError(t, first.Process.Signal(end))
			require.Equal(t, end == syscall.SIGTERM, first.Wait() == nil, "only SIGTERM ends the host in good order")
			require.True(t, s.is("SELECT count(*) >= 5 FROM invoice"), "the night has not begun")
			require.True(t, s.is("SELECT count(*) = 1 FROM billed_day"), "a half billed night counts as done")

			require.NoError(t, blocker.Rollback())
			s.requireAllBilledOnce()
		})
	}
}

func TestAHostThatStopsLeavesNoLockDelay(t *testing.T) {
	s := newSite(t)
	blocker, err := s.db.Begin()
	require.NoError(t, err)
	defer blocker.Rollback()
	_, err = blocker.Exec("UPDATE account SET fee = fee WHERE id = 'a5'")
	require.NoError(t, err)
	pool, err := s.openPool()
	require.NoError(t, err)
	defer pool.Close()
	require.NoError(t, pool.Ready(t.Context()))

	host := s.startHost()
	s.await("the charge of a5 is under way",
		"SELECT count(*) > 0 FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'")
	require.NoError(t, host.Process.Signal(syscall.SIGTERM))
	require.NoError(t, host.Wait())
	_, err = pool.TryLock(t.Context(), "billing")
	require.NoError(t, err)
}

func TestABusyAccountDelaysOnlyItself(t *testing.T) {
	s := newSite(t)
	pool, err := s.openPool()
	require.NoError(t, err)
	defer pool.Close()
	require.NoError(t, pool.Do(t.Context(), "account:a5", func(context.Context) error {
		s.startHost()
		s.startHost()
		s.await("the other accounts are billed", fmt.Sprintf("SELECT count(*) >= %d FROM invoice", nights*(accounts-1)))
		require.True(t, s.is("SELECT count(*) = 0 FROM invoice WHERE account = 'a5'"), "the account's lock is ignored")
		require.True(t, s.is("SELECT count(*) = 1 FROM billed_day"), "a night counts as done without the busy account")
		return nil
	}))
	s.requireAllBilledOnce()
}

// host is the configuration of a process that bills.
type host struct {
	Nodes       []string
	Driver, DSN string
	Pause       time.Duration
}

func (h host) openPool() (*redlock.Pool, error) {
	return redlock.Open(h.Nodes, redlock.WithTTL(ttl), redlock.WithNodeTimeout(ttl/4))
}

func runHost(config string) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	var h host
	if err := json.Unmarshal([]byte(config), &h); err != nil {
		return err
	}
	db, err := sql.Open(h.Driver, h.DSN)
	if err != nil {
		return err
	}
	store, err := fencesql.New(db, fencesql.Postgres)
	if err != nil {
		return err
	}
	pool, err := h.openPool()
	if err != nil {
		return err
	}
	billing.Job{Pool: pool, DB: db, Store: store}.Run(ctx, h.Pause)
	return pool.Shutdown(context.Background())
}

// site is three nodes, and a database whose accounts a0 to a9 have 100 cents and a fee of 7.
type site struct {
	host
	t  *testing.T
	db *sql.DB
}

func newSite(t *testing.T) *site {
	t.Parallel()
	nodes, database := servers.Start(t, 3), postgres.Postgres(t)
	s := &site{host: host{Nodes: nodes.URLs(), Driver: string(database.Driver), DSN: database.DSN(), Pause: pause}, t: t, db: database.Open(t)}
	redlocktest.Init(t, nodes.Clients()...)
	store, err := fencesql.New(s.db, fencesql.Postgres)
	require.NoError(t, err)
	require.NoError(t, store.CreateTable(t.Context()))
	_, err = s.db.Exec(billing.Schema + fmt.Sprintf(`
		UPDATE billed_day SET day = day - %d;
		INSERT INTO account SELECT 'a' || i, 100, 7, '2000-01-01' FROM generate_series(0, %d) i`, nights, accounts-1))
	require.NoError(t, err)
	return s
}

// startHost starts a process, which is killed when the test ends.
func (s *site) startHost() *exec.Cmd {
	config, err := json.Marshal(s.host)
	require.NoError(s.t, err)
	cmd := exec.CommandContext(s.t.Context(), os.Args[0])
	cmd.Env, cmd.Stderr = append(os.Environ(), envHost+"="+string(config)), s.t.Output()
	require.NoError(s.t, cmd.Start())
	s.t.Cleanup(func() { _ = cmd.Wait() })
	return cmd
}

func (s *site) is(query string) (yes bool) {
	require.NoError(s.t, s.db.QueryRow(query).Scan(&yes))
	return yes
}

func (s *site) await(what, query string) {
	s.t.Helper()
	require.Eventually(s.t, func() bool { return s.is(query) }, patience, 20*time.Millisecond, what)
}

// requireAllBilledOnce checks the books once the nights are done. A further night may fall due
// during the test.
func (s *site) requireAllBilledOnce() {
	s.t.Helper()
	s.await("every night is done", fmt.Sprintf("SELECT count(*) > %d FROM billed_day", nights))
	require.True(s.t, s.is(fmt.Sprintf("SELECT count(*) = %d FROM invoice WHERE day <= (SELECT min(day) + %d FROM billed_day)",
		nights*accounts, nights)), "an invoice is missing")
	require.True(s.t, s.is("SELECT bool_and(cents = 100 - 7 * (SELECT count(*) FROM invoice WHERE account = id)) FROM account"),
		"an account has not paid once for each invoice")
}
