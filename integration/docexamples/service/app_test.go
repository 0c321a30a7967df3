//go:build linux

package service

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/docexamples"
	"github.com/redlock/redlock/integration/fencesqltest/snippets"
	"github.com/redlock/redlock/integration/harness"
)

const (
	payers        = 8
	paymentsOfJob = 40
	failure       = "FAILED: " // in the log of a process, before the subject that has failed
)

// payment has the options of the README's Withdraw.
var payment = []redlock.LockOption{redlock.WithMaxWait(2 * time.Second), redlock.WithMaxHold(10 * time.Second)}

// days is the scheduler's clock: the test says when a day's job is due.
var days = make(chan string)

var errNoDay = errors.New("the scheduler's clock is broken")

// A request names an idempotency key, the account that pays, and one that a transfer credits.
type request struct{ key, payer, payee string }

func routes(pool *redlock.Pool, background *sync.WaitGroup) http.Handler {
	mux := http.NewServeMux()
	handle := func(k requestKind, serve func(context.Context, request) error) {
		mux.HandleFunc("POST /"+string(k), func(w http.ResponseWriter, r *http.Request) {
			req := request{r.FormValue("key"), r.FormValue("payer"), r.FormValue("payee")}
			err := errors.Join(record(db, accepted, req.key),
				docexamples.Retry(r.Context(), func(ctx context.Context) error { return serve(ctx, req) }))
			if err != nil {
				log.Print(failure, req.key, ": ", err)
				w.WriteHeader(http.StatusInternalServerError)
			}
		})
	}
	handle(withdrawal, func(ctx context.Context, r request) error { return withdraw(ctx, pool, r) })
	handle(statement, func(ctx context.Context, r request) error { return fetchStatement(ctx, pool, r) })
	handle(transfer, func(ctx context.Context, r request) error { return send(ctx, pool, background, r) })
	mux.HandleFunc("POST /day", func(_ http.ResponseWriter, r *http.Request) { days <- r.FormValue("day") })
	return mux
}

// withdraw is the README's payment.
func withdraw(ctx context.Context, pool *redlock.Pool, r request) error {
	return snippet(func(ctx context.Context, pool *redlock.Pool) error {
		return docexamples.Withdraw(ctx, pool, store, r.key, r.payer, 1)
	}).run(ctx, pool, "account:"+r.payer, payment...)
}

// fetchStatement is a permit with a lock inside: a download, and then its fee.
func fetchStatement(ctx context.Context, pool *redlock.Pool, r request) error {
	return do(ctx, pool, "bank-sessions", func(ctx context.Context) error {
		time.Sleep(20 * time.Millisecond)
		return withdraw(ctx, pool, r)
	}, redlock.WithPermits(2), redlock.WithMaxWait(10*time.Second))
}

// send is a payment with a lock inside its transaction, and with follow-up work.
func send(ctx context.Context, pool *redlock.Pool, background *sync.WaitGroup, req request) error {
	return do(ctx, pool, "account:"+req.payer, func(ctx context.Context) error {
		err := store.Tx(ctx, func(ctx context.Context, tx *sql.Tx) error {
			result, err := tx.ExecContext(ctx, `INSERT INTO entries VALUES ($1, $2, -1) ON CONFLICT DO NOTHING`, req.key, req.payer)
			if err != nil {
				return err
			}
			if n, err := result.RowsAffected(); n == 0 { // an earlier attempt has booked it
				return err
			}
			return snippet(func(ctx context.Context, pool *redlock.Pool) error {
				return snippets.LockPayee(ctx, pool, store, tx, req.payee, credit(req.payee))
			}).run(ctx, pool, "account:"+req.payee, redlock.WithMaxWait(2*time.Second))
		})
		if err == nil {
			background.Go(func() { followUp(redlock.Outside(context.WithoutCancel(ctx)), pool, req) })
		}
		return err
	}, payment...)
}

// credit reads a balance and then writes it, so that two owners would lose an update.
func credit(payee string) func(context.Context, *sql.Tx) error {
	return func(ctx context.Context, tx *sql.Tx) error {
		var cents int
		if err := tx.QueryRowContext(ctx, `SELECT cents FROM payees WHERE id = $1`, payee).Scan(&cents); err != nil {
			return err
		}
		_, err := tx.ExecContext(ctx, `UPDATE payees SET cents = $1 WHERE id = $2`, cents+1, payee)
		return err
	}
}

// followUp prepares a receipt, and stores it under the lock that its payment had.
func followUp(ctx context.Context, pool *redlock.Pool, r request) {
	time.Sleep(100 * time.Millisecond) // so that some are under way at each SIGTERM
	err := docexamples.Retry(ctx, func(ctx context.Context) error {
		return do(ctx, pool, "account:"+r.payer, func(ctx context.Context) error {
			return store.Tx(ctx, func(ctx context.Context, tx *sql.Tx) error {
				_, err := tx.ExecContext(ctx, `INSERT INTO events (process, kind, subject) SELECT $1, $2, $3
					WHERE NOT EXISTS (SELECT FROM events WHERE kind = $2 AND subject = $3)`, os.Getenv(envName), followedUp, r.key)
				return err
			})
		}, payment...)
	})
	if err != nil {
		log.Print(failure, "follow-up/", r.key, ": ", err)
	}
}

// runJobs campaigns, and starts the daily jobs. Like the Stop of a cron library, it does not wait
// for a job that is running, so the pool's Shutdown has to. An empty day makes it fail.
func runJobs(ctx context.Context, pool *redlock.Pool) error {
	var leader sync.WaitGroup
	defer leader.Wait()
	ctx, resign := context.WithCancel(ctx)
	defer resign()
	leader.Go(func() { campaign(ctx, anyVersion{pool}, announce) })
	for {
		select {
		case day := <-days:
			if day == "" {
				return errNoDay
			}
			go runDay(ctx, pool, day)
		case <-ctx.Done():
			return nil
		}
	}
}

// runDay is a job that runs once. It needs WithRunToCompletion, because its payments take further
// locks during the pool's Shutdown.
func runDay(ctx context.Context, pool *redlock.Pool, day string) {
	err := do(ctx, pool, "job:"+day, func(ctx context.Context) error {
		err := record(db, jobBegan, day)
		for i := 0; i < paymentsOfJob && err == nil; i++ {
			time.Sleep(25 * time.Millisecond)
			r := request{key: fmt.Sprint(day, "/", i), payer: fmt.Sprint("payer", i%payers)}
			err = docexamples.Retry(ctx, func(ctx context.Context) error { return withdraw(ctx, pool, r) })
		}
		return errors.Join(err, record(db, jobEnded, day))
	}, redlock.WithOnce(22*time.Hour), redlock.WithMaxHold(12*time.Hour), redlock.WithRunToCompletion())
	if errors.Is(err, redlock.ErrHeld) {
		err = record(db, jobSkipped, day)
	}
	if err != nil {
		log.Print(failure, day, ": ", err)
	}
}

type elector interface {
	Lead(ctx context.Context, name string, fn func(context.Context) error, opts ...redlock.LockOption) error
}

// campaign is the leader of docs/patterns.md.
func campaign(ctx context.Context, pool elector, schedule func(ctx context.Context, term uint64) error) {
	for {
		err := pool.Lead(ctx, "scheduler", func(ctx context.Context) error {
			term := redlock.FromContext(ctx).Fence() // rises with each term: send it with each write
			// schedule works until ctx ends, and returns nil once all its work has stopped.
			return schedule(ctx, term)
		})
		if ctx.Err() != nil || errors.Is(err, redlock.ErrClosed) {
			break
		}
		log.Print("the leader has stopped: ", err)
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
		}
	}
}

// announce is the leader's work: it announces each new entry, through fencesql. It returns the
// first error of the database.
func announce(ctx context.Context, fence uint64) error {
	term := fmt.Sprint("term/", fence)
	write := func(fn func(context.Context, *sql.Tx) error) error { return store.Tx(context.WithoutCancel(ctx), fn) }
	err := write(func(_ context.Context, tx *sql.Tx) error { return record(tx, termBegan, term) })
	if err != nil && ctx.Err() != nil { // it has resigned before it began
		return nil
	}
	for err == nil && harness.Sleep(ctx, 200*time.Millisecond) {
		err = write(func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, `INSERT INTO events (process, kind, subject) SELECT $1, $2, id FROM (`+unannounced+`) AS due`,
				os.Getenv(envName), announced)
			return err
		})
	}
	if ctx.Err() != nil {
		err = record(db, termEnded, term)
	}
	if err != nil {
		log.Print(failure, term, ": ", err)
	}
	return err
}

// record stores an event of this process.
func record(in execer, e event, subject string) error {
	return recordOf(in, os.Getenv(envName), e, subject)
}
