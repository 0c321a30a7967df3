package ledger

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// rig is a batcher whose batches take a second of virtual time.
type rig struct {
	*batcher
	t       *testing.T
	fail    func([]Transfer) error // decides a batch's outcome
	batches chan []Transfer        // those that have begun
	lanes   sync.Map               // of the last batch that began with a key
}

func withRig(t *testing.T, test func(*rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t, fail: func([]Transfer) error { return nil }, batches: make(chan []Transfer, 2*maxPending)}
		r.batcher = newBatcher(func(batch []Transfer, l lane) (map[string]Receipt, error) {
			r.batches <- batch
			r.lanes.Store(batch[0].Key, l)
			time.Sleep(time.Second)
			if err := r.fail(batch); err != nil {
				return nil, err
			}
			receipts := map[string]Receipt{}
			for _, t := range batch {
				receipts[t.Key] = Receipt{t, Booked}
			}
			return receipts, nil
		})
		defer r.close()
		test(r)
		r.close()
		require.Empty(t, r.queues)
		require.Empty(t, r.load)
		require.Zero(t, r.pending)
		time.Sleep(asideTime)
		synctest.Wait()
		require.Empty(t, r.aside)
	})
}

// send returns once the transfer is queued or refused.
func (r *rig) send(ctx context.Context, from, to string) <-chan error {
	result := make(chan error, 1)
	go func() {
		t := Transfer{from + ">" + to, from, to, 1}
		receipt, err := r.submit(ctx, t)
		if err == nil && receipt.Transfer != t {
			err = fmt.Errorf("%v got the receipt of %v", t, receipt)
		}
		result <- err
	}()
	synctest.Wait()
	return result
}

// lock fails each batch that has one of these accounts.
func (r *rig) lock(accounts ...string) {
	r.fail = func(batch []Transfer) error {
		if i := slices.IndexFunc(batch, func(t Transfer) bool { return slices.Contains(accounts, t.To) }); i >= 0 {
			return &busyError{batch[i].To}
		}
		return nil
	}
}

// sizes waits for all batches, and returns their sizes in the order in which they began.
func (r *rig) sizes() (sizes []int) {
	r.close()
	for len(r.batches) > 0 {
		sizes = append(sizes, len(<-r.batches))
	}
	return sizes
}

func TestAHotPayeeAndAHotPayerAreBatched(t *testing.T) {
	for _, pair := range []func(other string) (from, to string){
		func(other string) (string, string) { return other, "hot" },
		func(other string) (string, string) { return "hot", other },
	} {
		withRig(t, func(r *rig) {
			var results []<-chan error
			for i := range 300 {
				from, to := pair(fmt.Sprint(i))
				results = append(results, r.send(r.t.Context(), from, to))
			}
			for _, result := range results {
				require.NoError(r.t, <-result)
			}
			sizes := r.sizes()
			require.LessOrEqual(r.t, len(sizes), 4)
			require.Equal(r.t, maxBatch, slices.Max(sizes))
		})
	}
}

func TestUnrelatedTransfersDoNotWaitForEachOther(t *testing.T) {
	withRig(t, func(r *rig) {
		r.send(r.t.Context(), "a", "b")
		r.send(r.t.Context(), "c", "d")
		require.Len(r.t, r.batches, 2)
	})
}

func TestACancelledRequestLeavesItsQueueButNotItsBatch(t *testing.T) {
	withRig(t, func(r *rig) {
		ctx, cancel := context.WithCancel(r.t.Context())
		begun, queued, other := r.send(ctx, "hot", "a"), r.send(ctx, "hot", "b"), r.send(r.t.Context(), "hot", "c")
		cancel()
		require.ErrorIs(r.t, <-begun, context.Canceled)
		require.ErrorIs(r.t, <-queued, context.Canceled)
		require.NoError(r.t, <-other)
		require.Equal(r.t, []int{1, 1}, r.sizes())
	})
}

func TestLockedAccountsFailOnlyTheirOwnTransfers(t *testing.T) {
	withRig(t, func(r *rig) {
		accounts := []string{"a", "b", "c", "d"}
		r.lock(accounts...)
		r.send(r.t.Context(), "hot", "first")
		var locked []<-chan error
		for _, account := range accounts {
			locked = append(locked, r.send(r.t.Context(), "hot", account))
		}
		require.NoError(r.t, <-r.send(r.t.Context(), "hot", "other"))
		for _, result := range locked {
			require.ErrorIs(r.t, <-result, ErrBusy)
		}
	})
}

func TestARepeatedTransferToALockedAccountStaysOutOfOtherBatches(t *testing.T) {
	withRig(t, func(r *rig) {
		r.lock("locked")
		require.ErrorIs(r.t, <-r.send(r.t.Context(), "hot", "locked"), ErrBusy)
		time.Sleep(time.Second) // Retry-After

		began := time.Now()
		r.send(r.t.Context(), "hot", "first")
		r.send(r.t.Context(), "hot", "locked")
		require.NoError(r.t, <-r.send(r.t.Context(), "hot", "other"))
		require.Equal(r.t, 2*time.Second, time.Since(began), "the first batch and its own")
	})
}

func TestAnAccountStaysAsideOnlyUntilItIsFree(t *testing.T) {
	withRig(t, func(r *rig) {
		r.lock("b")
		require.ErrorIs(r.t, <-r.send(r.t.Context(), "a", "b"), ErrBusy)
		r.lock()
		for _, want := range []lane{aside, regular} {
			require.NoError(r.t, <-r.send(r.t.Context(), "a", "b"))
			got, _ := r.lanes.Load("a>b")
			require.Equal(r.t, want, got)
		}
	})
}

func TestAFailedBatchIsTriedThreeTimes(t *testing.T) {
	withRig(t, func(r *rig) {
		down := errors.New("down")
		r.fail = func([]Transfer) error { return down }
		require.ErrorIs(r.t, <-r.send(r.t.Context(), "a", "b"), down)
		require.Equal(r.t, []int{1, 1, 1}, r.sizes())
	})
}

func TestARejectedBatchIsHalvedUntilOnlyTheCulpritFails(t *testing.T) {
	withRig(t, func(r *rig) {
		r.fail = func(batch []Transfer) error {
			if slices.ContainsFunc(batch, func(t Transfer) bool { return t.To == "bad" }) {
				return errRejected
			}
			return nil
		}
		results := map[string]<-chan error{}
		for _, to := range []string{"first", "a", "b", "bad", "c", "d", "e", "f", "g"} {
			results[to] = r.send(r.t.Context(), "hot", to)
		}
		for to, result := range results {
			require.Equal(r.t, to == "bad", <-result != nil, to)
		}
		require.Equal(r.t, []int{1, 8, 4, 2, 2, 1, 1, 4}, r.sizes())
	})
}

func TestAnAccountsQueueIsBounded(t *testing.T) {
	withRig(t, func(r *rig) {
		for i := range maxPerAccount {
			require.Empty(r.t, r.send(r.t.Context(), "hot", fmt.Sprint(i)))
		}
		require.ErrorIs(r.t, <-r.send(r.t.Context(), "late", "hot"), ErrBusy)
		require.NoError(r.t, <-r.send(r.t.Context(), "a", "b"))
	})
}

func TestAllQueuesTogetherAreBounded(t *testing.T) {
	withRig(t, func(r *rig) {
		for i := range maxPending {
			require.Empty(r.t, r.send(r.t.Context(), fmt.Sprint("from", i%100), fmt.Sprint("to", i)))
		}
		require.ErrorIs(r.t, <-r.send(r.t.Context(), "a", "b"), ErrBusy)
	})
}

func TestCloseSettlesWhatWaitsAndRefusesMore(t *testing.T) {
	withRig(t, func(r *rig) {
		r.send(r.t.Context(), "hot", "a")
		queued := r.send(r.t.Context(), "hot", "b")
		require.Equal(r.t, []int{1, 1}, r.sizes())
		require.NoError(r.t, <-queued)
		require.ErrorIs(r.t, <-r.send(r.t.Context(), "a", "b"), errClosed)
	})
}
