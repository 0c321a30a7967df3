package defaults

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/redlock/redlock/fencesql"
	"github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// The shortest timeout that gets the whole lock delay, and how long after it the write lands.
const (
	shortTimeout = 500 * time.Millisecond
	veryLate     = 4 * time.Second
)

// afterTimeout runs write under Do, and then a second owner.
func afterTimeout(t *testing.T, nodes []string, write function, second func(ctx context.Context, sinceTimeout time.Duration) error) {
	var timedOut time.Time
	err := openPool(t, nodes).Do(t.Context(), t.Name(), func(ctx context.Context) error {
		defer func() { timedOut = time.Now() }()
		return write(ctx)
	})
	require.Error(t, err)
	t.Log(err)
	rig.Succeeds(t, openPool(t, nodes).Do(t.Context(), t.Name(), func(ctx context.Context) error { return second(ctx, time.Since(timedOut)) }))
}

func TestACommitThatLandsLongAfterAShortTimeoutIsNotLost(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t)
	for name, c := range map[string]struct {
		start   func(*testing.T) server
		dsn     string        // is appended
		timeout time.Duration // of the commit's ctx
	}{
		"a ctx on PostgreSQL":    {func(t *testing.T) server { return server{sqlServers.Postgres(t), fencesql.Postgres} }, "", shortTimeout},
		"readTimeout on MariaDB": {func(t *testing.T) server { return server{sqlServers.MariaDB(t), fencesql.MySQL} }, "&readTimeout=500ms", patience},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := c.start(t)
			second := db.direct(t).mustOpen(t)
			second.createTables(t)
			a := second.newAccounts(t)
			relayed, obstacle := db.holdUp(t, address{}, row{work: slowCommit})
			t.Cleanup(obstacle.remove)
			relayed.DSN += c.dsn
			first := relayed.mustOpen(t)

			afterTimeout(t, nodes, func(ctx context.Context) error {
				return ordinaryTx(ctx, first, func(ctx context.Context, tx session) error {
					if err := tx.transfer(ctx, a, firstAmount); err != nil {
						return err
					}
					// The timeout begins only here: on a busy machine, the login alone outlasts it.
					ctx, cancel := context.WithTimeout(ctx, c.timeout)
					defer cancel()
					return tx.exec(ctx, commit)
				})
			}, func(ctx context.Context, sinceTimeout time.Duration) error {
				if !obstacle.reached() {
					timing.Sensitive(t).Fatal("the timeout has come before the commit")
				}
				// The commit lands before this owner reads only if that is due, however busy the
				// machine is.
				if sinceTimeout >= veryLate {
					obstacle.remove()
					rig.Until(t, "the commit lands", func() bool { return second.balance(t, a.Payer) != 0 })
				}
				defer time.AfterFunc(late, obstacle.remove).Stop()
				return ordinaryTx(ctx, second, func(ctx context.Context, tx session) error { return tx.transfer(ctx, a, secondAmount) })
			})
			assert.EqualValues(t, firstAmount+secondAmount, second.audit(t, a))
		})
	}
}

func TestTheTimeoutOfEachClientCausesALockDelay(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t)
	bank := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
	}))
	t.Cleanup(bank.Close)
	post := func(ctx context.Context, client *http.Client) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, bank.URL, strings.NewReader("30"))
		require.NoError(t, err)
		_, err = client.Do(request)
		return err
	}
	for name, write := range map[string]function{
		"WithTimeoutCause": func(ctx context.Context) error {
			ctx, cancel := context.WithTimeoutCause(ctx, shortTimeout, errors.New("the bank is too slow"))
			defer cancel()
			return post(ctx, new(http.Client))
		},
		"ResponseHeaderTimeout as text": func(ctx context.Context) error {
			return fmt.Errorf("pay: %v", post(ctx, &http.Client{Transport: &http.Transport{ResponseHeaderTimeout: shortTimeout}}))
		},
		"CommandContext": func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, shortTimeout)
			defer cancel()
			return exec.CommandContext(ctx, "sleep", "60").Run()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			afterTimeout(t, nodes, write, func(_ context.Context, sinceTimeout time.Duration) error {
				assert.Greater(t, sinceTimeout, veryLate, "released under a write")
				assert.Less(timing.Sensitive(t), sinceTimeout, grace+slack, "the resource is blocked for too long")
				return nil
			})
		})
	}
}

// The library knows these two drivers' errors only by the names of their types.
func TestTheErrorsOfGRPCAndPgxAreRecognised(t *testing.T) {
	t.Parallel()
	for code, want := range map[codes.Code]reason.Interruption{
		codes.DeadlineExceeded: reason.Certain,
		codes.Canceled:         reason.Certain,
		codes.InvalidArgument:  reason.Suspected,
	} {
		err := fmt.Errorf("pay: %w", status.Error(code, "rpc error: code = Canceled desc = a customer's text"))
		assert.Equal(t, want, reason.InterruptionOf(err), code)
	}

	silent, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer silent.Close()
	_, err = pgx.Connect(t.Context(), "postgres://"+silent.Addr().String()+"?sslmode=disable&connect_timeout=1")
	require.ErrorIs(t, err, context.DeadlineExceeded)
	assert.Equal(t, reason.NotInterrupted, reason.InterruptionOf(reason.Without(err, reason.IsDial)))
}

// Three hosts get 200 buyers a second for one item, each with a deadline of 500 ms. The table of
// all calls, loads and events is in internal/locktest, in virtual time.
func TestAnOverloadedItemIsSoldInTime(t *testing.T) {
	if testing.Short() {
		t.Skip("it needs a quiet machine")
	}
	const buyers, work = 800, 20 * time.Millisecond
	nodes := startNodes(t)
	var inTime, tooLate atomic.Int64
	var requests sync.WaitGroup
	began := time.Now()
	for range 3 {
		pool := openPool(t, nodes)
		requests.Go(func() {
			for i := range buyers / 3 {
				time.Sleep(time.Until(began.Add(time.Duration(i) * 3 * time.Second / 200)))
				requests.Go(func() {
					request, cancel := context.WithTimeout(t.Context(), shortTimeout)
					defer cancel()
					_ = pool.Do(request, "item", func(context.Context) error {
						if time.Sleep(work); request.Err() == nil {
							inTime.Add(1)
						} else {
							tooLate.Add(1)
						}
						return nil
					})
				})
			}
		})
	}
	requests.Wait()
	fit := float64(time.Since(began) / work)
	t.Logf("%v orders fit: %d are in time, and %d are placed after their buyer has left", fit, inTime.Load(), tooLate.Load())
	assert.Greater(timing.Sensitive(t), float64(inTime.Load()), 0.8*fit)
}
