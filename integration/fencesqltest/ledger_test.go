package fencesqltest

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/examples/ledger"
	"github.com/redlock/redlock/fencesql"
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
