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
)

const (
	payers        = 8
	paymentsOfJob = 40
	failure       = "FAILED: " // in the log of a process
)

// payment has the options of the README's Withdraw.
var payment = []redlock.LockOption{
	redlock.WithMaxWait(2 * time.Second), redlock.WithRunToCompletion(), redlock.WithMaxHold(10 * time.Second),
}

// days is the scheduler's clock: the test says when a day's job is due.
var days = make(chan string)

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
	}, redlock.WithPermits(2), redlock.WithMaxWait(10*time.Second), redlock.WithRunToCompletion())
}

// send is a payment with a lock inside its transaction, and with follow-up work.
func send(ctx context.Context, pool *redlock.Pool, background *sync.WaitGroup, req request) error {
	return do(ctx, pool, "account:"+req.payer, func(ctx context.Context) error {
		err := store.Tx(ctx, func(ctx context.Context, tx *sql.Tx) error {
			if _, err := tx.ExecContext(ctx, `INSERT INTO entries VALUES ($1, $2, -1)`, req.key, req.payer); err != nil {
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
			return store.Tx(ctx, func(_ context.Context, tx *sql.Tx) error { return record(tx, followedUp, r.key) })
		}, payment...)
	})
	if err != nil {
		log.Print(failure, "the follow-up of ", r.key, ": ", err)
	}
}

// runJobs campaigns, and starts the daily jobs. Like the Stop of a cron library, it does not wait
// for a job that is running, so the pool's Shutdown has to.
func runJobs(ctx context.Context, pool *redlock.Pool) {
	var leader sync.WaitGroup
	defer leader.Wait()
	leader.Go(func() { campaign(ctx, pool) })
	for {
		select {
		case day := <-days:
			go bill(ctx, pool, day)
		case <-ctx.Done():
			return
		}
	}
}

// bill is a job that runs once, and makes payments.
func bill(ctx context.Context, pool *redlock.Pool, day string) {
	err := do(ctx, pool, "billing:"+day, func(ctx context.Context) error {
		err := record(db, jobBegan, day)
		for i := 0; i < paymentsOfJob && err == nil; i++ {
			time.Sleep(25 * time.Millisecond)
			r := request{key: fmt.Sprint(day, "/", i), payer: fmt.Sprint("payer", i%payers)}
			err = docexamples.Retry(ctx, func(ctx context.Context) error { return withdraw(ctx, pool, r) })
		}
		return errors.Join(err, record(db, jobEnded, day))
	},
		redlock.WithOnce(22*time.Hour), redlock.WithMaxHold(time.Hour),
		redlock.WithMaxWait(0), redlock.WithRunToCompletion())
	if errors.Is(err, redlock.ErrHeld) {
		err = record(db, jobSkipped, day)
	}
	if err != nil {
		log.Print(failure, "the job of ", day, ": ", err)
	}
}

// campaign is a leader that writes through fencesql.
func campaign(ctx context.Context, pool *redlock.Pool) {
	err := lead(ctx, pool, "scheduler", func(ctx context.Context) error {
		term := fmt.Sprint(redlock.FromContext(ctx).Fence())
		err := store.Tx(context.WithoutCancel(ctx), func(_ context.Context, tx *sql.Tx) error { return record(tx, termBegan, term) })
		if err != nil {
			if ctx.Err() != nil { // it has resigned before it began
				return nil
			}
			return err
		}
		<-ctx.Done()
		return record(db, termEnded, term)
	})
	if err != nil && ctx.Err() == nil {
		log.Print(failure, "this process no longer campaigns: ", err)
	}
}

// record stores an event of this process.
func record(in execer, e event, subject string) error {
	return recordOf(in, os.Getenv(envName), e, subject)
}
