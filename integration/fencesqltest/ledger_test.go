package fencesqltest

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/examples/ledger"
	"github.com/redlock/redlock/fencesql"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// onLedger runs a test with the accounts a0 to a11, of 100 cents each.
func onLedger(t *testing.T, backends []backend, test func(t *testing.T, s *site)) {
	on(t, backends, func(t *testing.T, s *site) {
		s.exec(ledger.Schema)
		s.exec("INSERT INTO account SELECT 'a' || i, 100 FROM generate_series(0, 11) i")
		test(t, s)
	})
}

func (s *site) newLedger(db database) *ledger.Ledger {
	l, err := ledger.New(s.t.Context(), s.newPool(), db.DB)
	require.NoError(s.t, err)
	return l
}

func (s *site) cents(account string) int64 {
	return s.number("SELECT cents FROM account WHERE id = '" + account + "'")
}

func transfer(key, from, to string, cents int64) ledger.Transfer {
	return ledger.Transfer{Key: key, From: from, To: to, Cents: cents}
}

func TestTheLedgerBooksATransferOnceAndRefusesWrongOnes(t *testing.T) {
	onLedger(t, postgreses, func(t *testing.T, s *site) {
		l := s.newLedger(s.db)
		for _, c := range []struct {
			ledger.Transfer
			want error
		}{
			{transfer("k", "a0", "a1", 60), nil},
			{transfer("k", "a0", "a1", 60), nil},
			{transfer("k", "a0", "a1", 1), ledger.ErrKeyReused},
			{transfer("x", "a0", "a1", 41), ledger.ErrNoFunds},
			{transfer("x", "a0", "mistyped", 1), ledger.ErrNoAccount},
			{transfer("x", "mistyped", "a1", 1), ledger.ErrNoAccount},
			{transfer("x", "a0", "a0", 1), ledger.ErrInvalid},
			{transfer("x", "a0", "a1", -1), ledger.ErrInvalid},
			{transfer("", "a0", "a1", 1), ledger.ErrInvalid},
			{transfer("x", "", "a1", 1), ledger.ErrInvalid},
			{transfer("x", "a0", "", 1), ledger.ErrInvalid},
			{transfer("x", "a0", "a1", 0), ledger.ErrInvalid},
		} {
			require.ErrorIs(t, l.Transfer(t.Context(), c.Transfer), c.want, c.Transfer)
			require.Equal(t, []int64{40, 160, 13}, []int64{s.cents("a0"), s.cents("a1"), s.number("SELECT count(*) FROM account")})
		}
	})
}

func TestTheLedgerDoesNotWaitForEver(t *testing.T) {
	onLedger(t, []backend{onPgx}, func(t *testing.T, s *site) {
		l, ctx := s.newLedger(s.db), s.patient(t.Context())
		s.own("account:a1", "payouts")
		require.ErrorIs(t, l.Transfer(ctx, transfer("k", "a0", "a1", 1)), redlock.ErrHeld)
		require.ErrorIs(t, l.SendPayouts(ctx, nil), redlock.ErrHeld)
		require.NoError(t, ctx.Err(), "only the ctx has ended the wait")
	})
}

func TestTheLedgerSettlesAnUnknownCommit(t *testing.T) {
	onLedger(t, []backend{onPgx, onPq}, func(t *testing.T, s *site) {
		g := s.newGate()
		l := s.newLedger(g.db)
		for i, settle := range []func(heldCommit){heldCommit.deliver, heldCommit.cutServer} {
			commit, result := g.hold(func() error { return l.Transfer(t.Context(), transfer(fmt.Sprint(i), "a0", "a1", 10)) })
			commit.cutClient()
			s.awaitWaiters(1)
			settle(commit)
			require.NoError(t, result())
			require.EqualValues(t, 90-10*i, s.cents("a0"))
		}

		commit, result := g.hold(func() error { return l.Transfer(t.Context(), transfer("down", "a0", "a1", 10)) })
		require.NoError(t, g.db.Close())
		commit.cutClient()
		require.ErrorIs(t, result(), fencesql.ErrCommitUnknown, "the failure of the retry hides the first attempt")
	})
}

// The workers have accounts of their own, but PostgreSQL tracks reads by page.
func TestTheLedgerLosesNoTransferOfSixWorkersUnderSerializable(t *testing.T) {
	const serializable = "&default_transaction_isolation=serializable"
	onLedger(t, []backend{onPgx.with("serializable", serializable), onPq.with("serializable", serializable)}, func(t *testing.T, s *site) {
		var begun atomic.Int64
		db, err := openSpy(s.api, string(s.driver), s.dsn, func(statement string) {
			if statement == "BEGIN" {
				begun.Add(1)
			}
		})
		require.NoError(t, err)
		defer db.Close()
		db.SetMaxIdleConns(6)
		var workers []func() error
		for w := range 6 {
			l := s.newLedger(db)
			workers = append(workers, background(func() (err error) {
				for i := 0; i < 50 && err == nil; i++ {
					err = l.Transfer(t.Context(), transfer(fmt.Sprint(i, "/", w), fmt.Sprint("a", w), fmt.Sprint("a", w+6), 1))
				}
				return err
			}))
		}
		for w, result := range workers {
			require.NoError(t, result())
			require.Equal(t, []int64{50, 150}, []int64{s.cents(fmt.Sprint("a", w)), s.cents(fmt.Sprint("a", w+6))})
		}
		require.Greater(t, begun.Load(), int64(300), "there was no conflict to retry")
	})
}

// Under SERIALIZABLE a caller that backs off can lose against busy ones many times in a row.
func TestTheLedgerRetriesConflictsForAsLongAsItHasTheLock(t *testing.T) {
	onLedger(t, []backend{onPgx}, func(t *testing.T, s *site) {
		s.exec(`CREATE SEQUENCE attempts; -- a rollback does not undo nextval
			CREATE FUNCTION conflict() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
				IF nextval('attempts') <= 30 OR NEW.key = 'never' THEN RAISE serialization_failure; END IF;
				RETURN NEW;
			END $$;
			CREATE TRIGGER conflict BEFORE INSERT ON transfer FOR EACH ROW EXECUTE FUNCTION conflict()`)
		l, err := ledger.New(t.Context(), s.pool, s.db.DB)
		require.NoError(t, err)
		require.NoError(t, l.Transfer(t.Context(), transfer("k", "a0", "a1", 10)))

		result := background(func() error { return l.Transfer(t.Context(), transfer("never", "a0", "a1", 10)) })
		require.Eventually(t, func() bool { return s.number("SELECT last_value FROM attempts") > 33 }, patience, 10*time.Millisecond)
		require.NoError(t, s.pool.Close())
		err = result() // pgx reports a ctx that ends just before a statement as a bad connection
		require.True(t, errors.Is(err, context.Canceled) || errors.Is(err, driver.ErrBadConn), err)
		require.EqualValues(t, 90, s.cents("a0"))
	})
}

func TestATakeoverBetweenTransactionsNeitherLosesNorRepeatsAPayout(t *testing.T) {
	onLedger(t, []backend{onPgx}, func(t *testing.T, s *site) {
		former, later := s.newLedger(s.db), s.newLedger(s.db)
		paid := map[string]int64{} // by the bank, which ignores a key that it has seen
		send := func(_ context.Context, t ledger.Transfer) error {
			paid[t.Key] = t.Cents
			return nil
		}
		for _, key := range []string{"one", "two"} {
			require.NoError(t, former.Transfer(t.Context(), transfer(key, "a0", "bank", 30)))
		}
		require.ErrorIs(t, former.SendPayouts(t.Context(), func(context.Context, ledger.Transfer) error { return errRefused }), errRefused)

		err := former.SendPayouts(t.Context(), func(ctx context.Context, payout ledger.Transfer) error {
			require.NoError(t, s.node.Client().Del(ctx, "lock:payouts").Err())
			require.NoError(t, later.SendPayouts(t.Context(), send))
			return send(ctx, payout)
		})
		require.ErrorIs(t, err, fencesql.ErrStale)
		require.Equal(t, map[string]int64{"one": 30, "two": 30}, paid)
		require.Equal(t, []int64{40, 60, 2}, []int64{s.cents("a0"), s.cents("bank"), s.number("SELECT count(*) FROM transfer WHERE sent")})
	})
}

// onPayouts runs a test with 20 unsent payouts, whose keys are p01 to p20.
func onPayouts(t *testing.T, backends []backend, test func(t *testing.T, s *site, l *ledger.Ledger)) {
	onLedger(t, backends, func(t *testing.T, s *site) {
		s.exec("INSERT INTO transfer SELECT to_char(i, 'FMp00'), 'a0', 'bank', 1 FROM generate_series(1, 20) i")
		test(t, s, s.newLedger(s.db))
	})
}

func (s *site) sent() int64 { return s.number("SELECT count(*) FROM transfer WHERE sent") }

func TestARefusedPayoutIsReportedAndBlocksNoOther(t *testing.T) {
	onPayouts(t, []backend{onPgx, onPq}, func(t *testing.T, s *site, l *ledger.Ledger) {
		for range 2 {
			err := l.SendPayouts(t.Context(), func(_ context.Context, payout ledger.Transfer) error {
				if payout.Key == "p03" {
					return errRefused
				}
				return nil
			})
			require.ErrorIs(t, err, errRefused)
			require.EqualValues(t, 19, s.sent())
			require.ErrorContains(t, err, "p03")
		}
		require.NoError(t, l.SendPayouts(t.Context(), func(context.Context, ledger.Transfer) error { return nil }))
		require.EqualValues(t, 20, s.sent())
	})
}

func TestAPayoutThatHangsBlocksNoOther(t *testing.T) {
	if testing.Short() {
		t.Skip("it waits for the timeout of a payout")
	}
	onPayouts(t, []backend{onPgx}, func(t *testing.T, s *site, l *ledger.Ledger) {
		err := l.SendPayouts(t.Context(), func(ctx context.Context, payout ledger.Transfer) error {
			if payout.Key == "p03" {
				<-ctx.Done()
			}
			return ctx.Err()
		})
		require.EqualValues(t, 19, s.sent())
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.NotErrorIs(t, err, redlock.ErrLost)
	})
}

// Each call has time for five payouts. All 100 calls miss the good one with a chance of 3e-13.
func TestRefusedPayoutsCannotUseUpTheTimeOfEveryCall(t *testing.T) {
	onPayouts(t, []backend{onPgx}, func(t *testing.T, s *site, l *ledger.Ledger) {
		for call := 0; call < 100 && s.sent() == 0; call++ {
			ctx, timeIsUp := context.WithCancel(t.Context())
			refused := 0
			err := l.SendPayouts(ctx, func(_ context.Context, payout ledger.Transfer) error {
				if payout.Key == "p20" {
					return nil
				}
				if refused++; refused == 5 {
					timeIsUp()
				}
				return errRefused
			})
			timeIsUp()
			require.ErrorIs(t, err, errRefused)
			require.LessOrEqual(t, refused, 5, "payouts are sent after the ctx has ended")
		}
		require.EqualValues(t, 1, s.sent())
	})
}

func TestAnErrorOfTheDatabaseEndsThePayoutsAndHidesNoRefusal(t *testing.T) {
	onPayouts(t, []backend{onPgx}, func(t *testing.T, s *site, l *ledger.Ledger) {
		s.exec("ALTER TABLE transfer ADD CONSTRAINT broken CHECK (NOT sent)")
		asked := 0
		err := l.SendPayouts(t.Context(), func(context.Context, ledger.Transfer) error {
			if asked++; asked == 1 {
				return errRefused
			}
			return nil
		})
		require.ErrorIs(t, err, errRefused)
		require.ErrorContains(t, err, "broken")
		require.Equal(t, 2, asked)
	})
}

// onBacklog runs a test with unsent payouts. The keys of the bad ones begin with "bad", and come
// first in the table and in its index.
func onBacklog(t *testing.T, bad, good int, test func(t *testing.T, s *site)) {
	onLedger(t, []backend{onPgx}, func(t *testing.T, s *site) {
		const insert = "INSERT INTO transfer SELECT '%s' || i, 'a0', 'bank', 1 FROM generate_series(1, %d) i"
		s.exec(insert, "bad", bad)
		s.exec(insert, "good", good)
		test(t, s)
	})
}

// failBad returns a bank that answers the bad payouts with err, and takes the others.
func failBad(err error) func(context.Context, ledger.Transfer) error {
	return func(_ context.Context, payout ledger.Transfer) error {
		if strings.HasPrefix(payout.Key, "bad") {
			return err
		}
		return nil
	}
}

func TestABankThatIsDownGetsFewRequestsAndLaterAllPayouts(t *testing.T) {
	onBacklog(t, 0, 1000, func(t *testing.T, s *site) {
		l, asked, tooMany := s.newLedger(s.db), 0, errors.New("429 Too Many Requests")
		err := l.SendPayouts(t.Context(), func(context.Context, ledger.Transfer) error {
			asked++
			return tooMany
		})
		require.ErrorIs(t, err, tooMany)
		assert.Equal(t, 20, asked)
		assert.ErrorContains(t, err, "wrap ErrRejected", "refusals that send has not marked look the same")
		assert.Less(t, len(err.Error()), 500)
		require.Zero(t, s.sent())

		require.NoError(t, l.SendPayouts(t.Context(), failBad(nil)))
		require.EqualValues(t, 1000, s.sent())
	})
}

func TestABankThatFailsAfterManyRejectionsIsNamedInTheError(t *testing.T) {
	onBacklog(t, 0, 200, func(t *testing.T, s *site) {
		asked, down := 0, errors.New("503 Service Unavailable")
		err := s.newLedger(s.db).SendPayouts(t.Context(), func(context.Context, ledger.Transfer) error {
			if asked++; asked <= 50 {
				return ledger.ErrRejected
			}
			return down
		})
		require.ErrorIs(t, err, down)
		require.Equal(t, 70, asked)
	})
}

// Virtual time stands still while a goroutine waits for the database.
func TestABankThatHangsIsGivenUpBeforeTheLockIsLost(t *testing.T) {
	onBacklog(t, 0, 100, func(t *testing.T, s *site) {
		synctest.Test(t, func(t *testing.T) {
			db, err := sql.Open(string(s.driver), s.dsn)
			require.NoError(t, err)
			defer db.Close()
			pool, err := redlock.New(redlocktest.Start(t, 3).Clients(), redlock.WithLogger(nil))
			require.NoError(t, err)
			defer pool.Close()
			l, err := ledger.New(t.Context(), pool, db)
			require.NoError(t, err)

			asked := 0
			err = l.SendPayouts(t.Context(), func(ctx context.Context, _ ledger.Transfer) error {
				asked++
				<-ctx.Done()
				return ctx.Err()
			})
			require.ErrorIs(t, err, context.DeadlineExceeded)
			assert.NotErrorIs(t, err, redlock.ErrLost)
			assert.Equal(t, 3, asked)
		})
	})
}

func TestManyRejectedPayoutsDelayNoOtherAndGiveAShortError(t *testing.T) {
	onBacklog(t, 950, 50, func(t *testing.T, s *site) {
		err := s.newLedger(s.db).SendPayouts(t.Context(), failBad(fmt.Errorf("%w: no such IBAN", ledger.ErrRejected)))
		require.ErrorIs(t, err, ledger.ErrRejected)
		assert.EqualValues(t, 50, s.sent())
		assert.Less(t, len(err.Error()), 500)
		assert.True(t, strings.Contains(err.Error(), "945 more"), "the error does not count the others")
	})
}

func TestScatteredFailuresAreNoOutage(t *testing.T) {
	onBacklog(t, 0, 200, func(t *testing.T, s *site) {
		asked := 0
		err := s.newLedger(s.db).SendPayouts(t.Context(), func(context.Context, ledger.Transfer) error {
			if asked++; asked%20 != 0 {
				return errRefused
			}
			return nil
		})
		require.ErrorIs(t, err, errRefused)
		assert.EqualValues(t, 10, s.sent())
		assert.Less(t, len(err.Error()), 500)
	})
}

// A call reaches a given good payout with a chance of at least 20 in 45. All 60 calls miss one of
// the five with a chance of 3e-15.
func TestRefusalsThatLookLikeAnOutageBlockNoPayoutForEver(t *testing.T) {
	onBacklog(t, 40, 5, func(t *testing.T, s *site) {
		l := s.newLedger(s.db)
		for call := 0; call < 60 && s.sent() < 5; call++ {
			require.ErrorIs(t, l.SendPayouts(t.Context(), failBad(errRefused)), errRefused)
		}
		require.EqualValues(t, 5, s.sent())
	})
}
