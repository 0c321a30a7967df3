package bench

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/redlock/redlock/examples/payments/ledger"
)

const rowLocksName = "row locks"

// hotLoad is what the owners of the hot account do, in each variant.
type hotLoad struct {
	name                       string
	draw                       func() (from, to string)
	books                      bool
	redlock, redsync, rowLocks func(testing.TB) payFunc // each opens an instance
}

// BenchmarkHotAccount measures owners a second of one account, for fleets of several shapes.
func BenchmarkHotAccount(b *testing.B) {
	t := newTable("round trip", "work", "pools", "callers in each", "redlock, /s", "vs redsync", "vs row locks")
	for _, d := range []distance{{2}, {20}} {
		b.Run(d.String(), func(b *testing.B) {
			k := openBank(b, d)
			for _, w := range []hotLoad{
				{name: "1 ms", draw: fromHot, redlock: k.sleepByRedlock, redsync: k.sleepByRedsync, rowLocks: k.sleepByRowLock},
				{name: "withdrawal", draw: fromHot, books: true, redlock: k.byPayersLock, redsync: k.byPayersRedsync, rowLocks: k.byRowLocks},
				{name: "transfer", draw: toHot, books: true, redlock: k.byRedlock, redsync: k.byRedsync, rowLocks: k.byRowLocks},
			} {
				for _, pools := range []int{1, 4, 20} {
					b.Run(fmt.Sprintf("%s/pools=%d", w.name, pools), func(b *testing.B) { k.compareHot(b, t, d, w, pools) })
				}
			}
		})
	}
	t.print()
}

// compareHot adds the rows for one caller in each pool, and for many.
func (k *bank) compareHot(b *testing.B, t *table, d distance, w hotLoad, pools int) {
	ls := []locker{{name: redlockName}, {name: redsyncName}, {name: rowLocksName}}
	instances := map[string][]payFunc{}
	for i, open := range []func(testing.TB) payFunc{w.redlock, w.redsync, w.rowLocks} {
		for range pools {
			instances[ls[i].name] = append(instances[ls[i].name], open(b))
		}
	}
	// Over a distance the machine's noise hardly counts, but few payments fit into a second.
	rounds, lasts := roundsOr(b, 3), time.Second
	if d.longest() > 10*time.Millisecond {
		rounds, lasts = roundsOr(b, 1), 4*time.Second
	}
	for _, callers := range []int{1, 32} {
		all := alternate(ls, rounds, func(l locker, _ int) sample {
			return k.measureHot(b, instances[l.name], pools*callers, lasts, w)
		})
		t.add(d.longest(), w.name, pools, callers, median(all[0], perSec), times(ratio(all[0], all[1], perSec)), times(ratio(all[0], all[2], perSec)))
	}
}

// measureHot is bank.measure, but the calls that still wait after d give up, and the rate counts
// from the end of the first call.
func (k *bank) measureHot(b testing.TB, instances []payFunc, callers int, d time.Duration, w hotLoad) sample {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	defer time.AfterFunc(d, cancel).Stop()
	took, elapsed := k.payFor(ctx, b, instances, callers, d, w.draw)
	if w.books {
		k.book(b, len(took))
	}
	return sample{perSec: float64(len(took)-1) / (elapsed - took[0]).Seconds()}
}

func fromHot() (from, to string) {
	to, from = toHot()
	return from, to
}

// byPayersRedsync is byPayersLock with redsync.
func (k *bank) byPayersRedsync(b testing.TB) payFunc {
	locked := k.newRedsync(b)
	return func(ctx context.Context, t ledger.Transfer) error {
		return locked(ctx, []string{t.From}, func(ctx context.Context) error {
			return k.unfenced(ctx, func(ctx context.Context, tx *sql.Tx) error { return withdraw(ctx, tx, t) })
		})
	}
}

func workBriefly(context.Context) error {
	time.Sleep(time.Millisecond)
	return nil
}

func (k *bank) sleepByRedlock(b testing.TB) payFunc {
	pool := k.openPool(b)
	return func(ctx context.Context, t ledger.Transfer) error {
		return pool.Do(ctx, "account:"+t.From, workBriefly)
	}
}

func (k *bank) sleepByRedsync(b testing.TB) payFunc {
	locked := k.newRedsync(b)
	return func(ctx context.Context, t ledger.Transfer) error { return locked(ctx, []string{t.From}, workBriefly) }
}

func (k *bank) sleepByRowLock(testing.TB) payFunc {
	return func(ctx context.Context, t ledger.Transfer) error {
		return k.unfenced(ctx, func(ctx context.Context, tx *sql.Tx) error {
			if _, err := tx.ExecContext(ctx, `SELECT FROM accounts WHERE id = $1 FOR UPDATE`, t.From); err != nil {
				return err
			}
			return workBriefly(ctx)
		})
	}
}
