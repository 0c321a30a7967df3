package fencesqltest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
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

var (
	errDown    = errors.New("503 Service Unavailable")
	errTooMany = errors.New("429 Too Many Requests")
	errNoIBAN  = fmt.Errorf("%w: no such IBAN", ledger.ErrRejected)
	errCrashed = errors.New("the process has crashed")
)

// payoutCase is a bank, and a service that calls SendPayouts with pauses of 10 s.
type payoutCase struct {
	bad, good int           // payouts at the start; the bad ones are due first
	stream    int           // further payouts after each call
	latency   time.Duration // of the bank
	answer    answer        // nil: it pays
	atLeast   time.Duration // the service runs for this long, and until the good payouts are sent

	within   time.Duration // the call that sends the last good payout has ended by then
	requests int           // at most, in all
	lost     error         // how a call may lose its lock
}

var payoutCases = map[string]payoutCase{
	"a backlog":   {good: 400, latency: 230 * time.Millisecond, within: 2 * time.Minute, requests: 400},
	"a slow bank": {good: 20, latency: 9900 * time.Millisecond, within: 4 * time.Minute, requests: 20},
	"a dead bank": {good: 200, answer: during(time.Minute, fail(errDown)),
		within: 90 * time.Second, requests: 320},
	"a bank that is dead for half an hour": {good: 3, answer: during(30*time.Minute, fail(errDown)),
		within: 30*time.Minute + 2*time.Minute, requests: 60},
	"a hung bank":                          {good: 100, answer: during(2*time.Minute, hang), within: 150 * time.Second, requests: 112},
	"a bank that takes 30 payouts in 10 s": {good: 150, answer: throttle, within: time.Minute, requests: 230},
	"19 of 20 requests fail for a while":   {good: 200, answer: mostlyDown, within: 20 * time.Second, requests: 400},
	"a bank that dies after rejections": {good: 100, answer: during(time.Second, rejectThenDie),
		within: 20 * time.Second, requests: 170},

	"20 rejected": {bad: 20, good: 5, answer: ifBad(fail(errNoIBAN)), atLeast: time.Hour, requests: 700},
	"20 rejected, unmarked": {bad: 20, good: 5, answer: ifBad(fail(errRefused)), atLeast: time.Hour,
		within: 10 * time.Second, requests: 700},
	"1000 rejected": {bad: 1000, good: 50, answer: ifBad(fail(errNoIBAN)), requests: 1050},
	"1000 rejected, unmarked": {bad: 1000, good: 50, answer: ifBad(fail(errRefused)),
		within: 500 * time.Second, requests: 1070},
	"1000 rejected, in 230 ms each": {bad: 1000, good: 50, latency: 230 * time.Millisecond, answer: ifBad(fail(errNoIBAN)),
		within: 6 * time.Minute, requests: 1310},
	"a payout that hangs": {bad: 1, good: 19, answer: ifBad(hang), within: 20 * time.Second, requests: 20},
	"one failure, and more new payouts than the bank takes": {good: 1, stream: 70, latency: time.Second,
		answer: once(fail(errDown)), within: 150 * time.Second, requests: 121},

	"a crash after a send":         {good: 5, answer: once(payAndCrash), within: 20 * time.Second, requests: 6},
	"a payout that always crashes": {bad: 1, good: 5, answer: ifBad(payAndCrash), within: 10 * time.Second, requests: 7},
	"a takeover":                   {good: 5, answer: once(takeOver), within: 20 * time.Second, requests: 6, lost: fencesql.ErrStale},
}

type answer = func(r *payoutRun, ctx context.Context, key string) error

func fail(err error) answer { return func(*payoutRun, context.Context, string) error { return err } }

func hang(_ *payoutRun, ctx context.Context, _ string) error {
	<-ctx.Done()
	return ctx.Err()
}

func throttle(r *payoutRun, _ context.Context, _ string) error {
	if len(r.paid) >= 30*int(1+time.Since(r.began)/(10*time.Second)) {
		return errTooMany
	}
	return nil
}

func mostlyDown(r *payoutRun, _ context.Context, _ string) error {
	if r.asked%20 != 0 && r.asked <= 200 {
		return errDown
	}
	return nil
}

func rejectThenDie(r *payoutRun, _ context.Context, _ string) error {
	if r.asked <= 50 {
		return errNoIBAN
	}
	return errDown
}

func payAndCrash(r *payoutRun, _ context.Context, key string) error {
	r.paid[key] = true
	panic(errCrashed)
}

// takeOver lets another process send while this one's request is on its way.
func takeOver(r *payoutRun, ctx context.Context, _ string) error {
	require.NoError(r.t, r.nodes.Node(0).Client().Del(ctx, "lock:payouts").Err())
	require.NoError(r.t, r.call(r.newLedger()))
	return nil
}

// when gives some requests another answer than success.
func when(applies func(r *payoutRun, key string) bool, special answer) answer {
	return func(r *payoutRun, ctx context.Context, key string) error {
		if applies(r, key) {
			return special(r, ctx, key)
		}
		return nil
	}
}

func during(d time.Duration, special answer) answer {
	return when(func(r *payoutRun, _ string) bool { return time.Since(r.began) < d }, special)
}

func once(special answer) answer {
	return when(func(r *payoutRun, _ string) bool { return r.asked == 1 }, special)
}

func ifBad(special answer) answer {
	return when(func(_ *payoutRun, key string) bool { return strings.HasPrefix(key, "bad") }, special)
}

// With -v, each case logs its figures.
func TestPayoutsReachEveryBankWithFewRequests(t *testing.T) {
	t.Parallel()
	for name, c := range payoutCases {
		t.Run(name, func(t *testing.T) {
			onPayouts(t, ledger.Schema, c, func(r *payoutRun) {
				took := r.serve()
				r.t.Logf("sent after %v; %d requests, at most %d a call; %d locks lost", took, r.asked, r.mostAsked, r.losses)
				assert.LessOrEqual(r.t, took, c.within)
				assert.LessOrEqual(r.t, r.asked, c.requests)
			})
		})
	}
}

func TestAnErrorOfTheDatabaseEndsThePayoutsAndHidesNoRefusal(t *testing.T) {
	onPayouts(t, ledger.Schema, payoutCase{good: 5, answer: once(fail(errRefused))}, func(r *payoutRun) {
		r.exec("ALTER TABLE transfer ADD CONSTRAINT broken CHECK (NOT sent)")
		err := r.newLedger().SendPayouts(r.t.Context(), r.send)
		require.ErrorIs(r.t, err, errRefused)
		require.ErrorContains(r.t, err, "broken")
		require.Equal(r.t, 2, r.asked)
	})
}

func TestNoPayoutIsSentAfterTheContextHasEnded(t *testing.T) {
	onPayouts(t, ledger.Schema, payoutCase{good: 5, answer: fail(errNoIBAN)}, func(r *payoutRun) {
		ctx, stop := context.WithCancel(r.t.Context())
		defer stop()
		err := r.newLedger().SendPayouts(ctx, func(ctx context.Context, payout ledger.Transfer) error {
			defer stop()
			return r.send(ctx, payout)
		})
		require.ErrorIs(r.t, err, context.Canceled)
		require.Equal(r.t, 1, r.asked)
	})
}

func TestStoppedPayoutsKeepTheLockOnlyForASendUnderWay(t *testing.T) {
	for name, c := range map[string]struct {
		first answer
		want  error // of the next process
	}{
		"all were paid":            {first: fail(nil)},
		"an earlier one timed out": {first: hang, want: redlock.ErrHeld},
	} {
		t.Run(name, func(t *testing.T) {
			onPayouts(t, ledger.Schema, payoutCase{good: 5, latency: 80 * time.Millisecond, answer: once(c.first)}, func(r *payoutRun) {
				ctx, stop := context.WithCancel(r.t.Context())
				defer stop()
				err := r.newLedger().SendPayouts(ctx, func(ctx context.Context, payout ledger.Transfer) error {
					if r.asked == 1 {
						stop()
					}
					return r.send(ctx, payout)
				})
				require.ErrorIs(r.t, err, context.Canceled)
				require.ErrorIs(r.t, r.newLedger().SendPayouts(r.t.Context(), r.send), c.want)
			})
		})
	}
}

// releasedSchema is ledger.Schema of the release 8b89d03.
const releasedSchema = `
CREATE TABLE account (id TEXT PRIMARY KEY, cents BIGINT NOT NULL CHECK (cents >= 0));
CREATE TABLE transfer (
	key    TEXT PRIMARY KEY,
	source TEXT NOT NULL REFERENCES account,
	target TEXT NOT NULL REFERENCES account,
	cents  BIGINT NOT NULL,
	sent   BOOLEAN NOT NULL DEFAULT false
);
CREATE INDEX unsent ON transfer (key) WHERE target = 'bank' AND NOT sent;
INSERT INTO account VALUES ('bank', 0);`

func TestAReleasedTableKeepsItsPayoutsUntilTheManualsStatementHasRun(t *testing.T) {
	page, err := os.ReadFile("../../docs/upgrading.md")
	require.NoError(t, err)
	quoted := regexp.MustCompile("`(column .*)`\\.\n\n```sql\n([^;]*;)\n```").FindStringSubmatch(string(page))
	require.NotNil(t, quoted)
	onPayouts(t, releasedSchema, payoutCase{good: 3}, func(r *payoutRun) {
		r.exec("UPDATE transfer SET sent = true WHERE key = 'good1'")
		l := r.newLedger()
		require.NoError(r.t, l.Transfer(r.t.Context(), transfer("before", "a0", "bank", 1)))
		require.ErrorContains(r.t, l.SendPayouts(r.t.Context(), r.send), quoted[1])
		require.Zero(r.t, r.asked)

		r.exec(quoted[2])
		require.NoError(r.t, l.Transfer(r.t.Context(), transfer("after", "a0", "bank", 1)))
		require.NoError(r.t, r.call(l))
		require.Equal(r.t, map[string]bool{"good2": true, "good3": true, "before": true, "after": true}, r.paid)
	})
}

func TestTheManualsStatementsGiveAReleasedTableTheIndexOfSchema(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/upgrading.md")
	require.NoError(t, err)
	statements := []string{releasedSchema}
	for _, block := range regexp.MustCompile("(?s)```sql\n(.*?)\n```").FindAllStringSubmatch(string(page), -1) {
		statements = append(statements, strings.Split(block[1], "\n")...)
	}
	indexAfter := func(statements ...string) (definition string) {
		db := servers.Postgres(t).Open(t)
		for _, statement := range statements {
			_, err := db.Exec(statement)
			require.NoError(t, err, statement)
		}
		require.NoError(t, db.QueryRow("SELECT pg_get_indexdef('unsent'::regclass)").Scan(&definition))
		return definition
	}
	require.Equal(t, indexAfter(ledger.Schema), indexAfter(statements...))
}

// payoutRun plays a case in virtual time, which stands still while a goroutine waits for the
// database.
type payoutRun struct {
	payoutCase
	t     *testing.T
	db    *sql.DB
	nodes *redlocktest.Nodes

	began, told              time.Time       // told is what now() returns in the database
	paid                     map[string]bool // the bank ignores a key that it has seen
	asked, mostAsked, losses int
}

// virtualNow hides PostgreSQL's own now(), because pg_catalog is last in the search path.
const virtualNow = `CREATE TABLE clock AS SELECT to_timestamp(0) AS virtual;
	CREATE FUNCTION public.now() RETURNS timestamptz STABLE LANGUAGE sql AS 'SELECT virtual FROM clock'`

func onPayouts(t *testing.T, schema string, c payoutCase, test func(*payoutRun)) {
	t.Parallel()
	server := servers.Postgres(t)
	server.Driver = onPgx.driver
	synctest.Test(t, func(t *testing.T) {
		db, err := sql.Open(string(server.Driver), server.DSN()+"&search_path=public,pg_catalog")
		require.NoError(t, err)
		defer db.Close()
		r := &payoutRun{payoutCase: c, t: t, db: db, nodes: redlocktest.Start(t, 1), began: time.Now(), paid: map[string]bool{}}
		r.exec(virtualNow)
		r.exec(schema)
		r.exec("INSERT INTO account VALUES ('a0', 100)")
		r.add("bad", c.bad)
		r.tellTime()
		r.add("good", c.good)
		test(r)
	})
}

func (r *payoutRun) exec(statement string, args ...any) {
	_, err := r.db.Exec(statement, args...)
	require.NoError(r.t, err)
}

func (r *payoutRun) add(prefix string, payouts int) {
	if payouts > 0 {
		r.exec("INSERT INTO transfer SELECT $1::text || i, 'a0', 'bank', 1 FROM generate_series(1, $2) i", prefix, payouts)
	}
}

func (r *payoutRun) tellTime() {
	if now := time.Now(); !now.Equal(r.told) {
		r.told = now
		r.exec("UPDATE clock SET virtual = $1", now)
	}
}

// newLedger stands for a process.
func (r *payoutRun) newLedger() *ledger.Ledger {
	pool, err := redlock.New(r.nodes.Clients(), redlock.WithLogger(nil))
	require.NoError(r.t, err)
	r.t.Cleanup(func() { _ = pool.Close() })
	l, err := ledger.New(r.t.Context(), pool, r.db)
	require.NoError(r.t, err)
	return l
}

// serve returns how long it took until a call had marked the last good payout as sent.
func (r *payoutRun) serve() (took time.Duration) {
	l, done := r.newLedger(), false
	for ; !done || time.Since(r.began) < r.atLeast; time.Sleep(10 * time.Second) {
		require.Less(r.t, time.Since(r.began), 2*time.Hour, "a payout starves")
		r.tellTime()
		if err := r.call(l); errors.Is(err, redlock.ErrLost) {
			r.losses++
			assert.ErrorIs(r.t, err, r.lost)
		}
		r.add(fmt.Sprint("new", r.asked, "/"), r.stream)
		if !done {
			done, took = r.goodSent() == r.good, time.Since(r.began).Truncate(time.Second)
		}
	}
	assert.Equal(r.t, r.lost != nil, r.losses > 0, "a lock was lost")
	return took
}

// goodSent also checks that the bank has paid whatever is marked as sent.
func (r *payoutRun) goodSent() (n int) {
	var keys string
	require.NoError(r.t, r.db.QueryRow("SELECT COALESCE(string_agg(key, ' '), '') FROM transfer WHERE sent").Scan(&keys))
	for key := range strings.FieldsSeq(keys) {
		require.True(r.t, r.paid[key], "%s is lost", key)
	}
	return strings.Count(keys, "good")
}

// call calls SendPayouts, and checks what holds for every call.
func (r *payoutRun) call(l *ledger.Ledger) (err error) {
	defer func() {
		if crash := recover(); crash != nil {
			require.Equal(r.t, errCrashed, crash)
		}
	}()
	var failure error
	var failedKey string
	asked, inARow := 0, 0 // inARow counts requests without a sign that the bank works
	err = l.SendPayouts(r.t.Context(), func(ctx context.Context, payout ledger.Transfer) error {
		asked, inARow = asked+1, inARow+1
		r.mostAsked = max(r.mostAsked, asked)
		assert.LessOrEqual(r.t, inARow, 20, "a dead bank is flooded")
		err := r.send(ctx, payout)
		if err != nil {
			failure, failedKey = err, payout.Key
		}
		if err == nil || errors.Is(err, ledger.ErrRejected) {
			inARow = 0
		}
		return err
	})
	if failure != nil {
		assert.ErrorIs(r.t, err, failure)
		assert.ErrorContains(r.t, err, failedKey)
		assert.Less(r.t, len(fmt.Sprint(err)), 500)
		assert.Equal(r.t, inARow == 20, strings.Contains(fmt.Sprint(err), "wrap ErrRejected"), err)
	} else if !errors.Is(err, redlock.ErrLost) {
		assert.NoError(r.t, err)
	}
	return err
}

// send is the bank.
func (r *payoutRun) send(ctx context.Context, payout ledger.Transfer) (err error) {
	defer r.tellTime()
	require.Equal(r.t, transfer(payout.Key, "a0", "bank", 1), payout)
	r.asked++
	select {
	case <-time.After(r.latency):
	case <-ctx.Done():
		return ctx.Err()
	}
	if r.answer != nil {
		err = r.answer(r, ctx, payout.Key)
	}
	if err == nil {
		r.paid[payout.Key] = true
	}
	return err
}
