// Package fenced shows the other half of a lock: a store that refuses writes from an owner whose
// lock is over. Copy what you need. The store is Redis, and the code depends on the lock only
// through its number, redlock.Lock.Fence. For an SQL database, import fencesql.
//
// Each owner keeps to this order:
//
//	lock -> claim (raises the store's fence, and reads) -> decide -> write (refused below that fence) -> unlock
//
// Claiming first closes a gap that checked writes alone leave open. Until the new owner has written
// something, the store knows only the old owner's fence and accepts its writes. Such a write could
// come after the new owner has read and before it writes its result. With a claim, the late write
// comes either before the read, and the new owner sees it, or after the read, and the store refuses
// it.
//
// No such check can take back something that has left the store (a payment, a mail), tie two stores
// together, or detect a caller who makes up a number. Nor does it prevent doing a thing twice: an
// owner may write any number of times with its one fence. So a write that is repeated after a lost
// reply needs its own key.
package fenced

import (
	"errors"
	"fmt"
)

// ErrStale is a refusal: a later owner has claimed or written the record. Nothing was written. Do
// not try again with this lock.
var ErrStale = errors.New("fenced: a later owner of the lock has been here")

// ErrUnclaimed is a write to a record that was not claimed before. Nothing was written.
var ErrUnclaimed = errors.New("fenced: claim the record first")

// maxFence is above every fence that a lock gives. A larger fence is a mistake, and would lock out
// all owners for good.
const maxFence = uint64(9e15)

func checkFence(fence uint64) error {
	if fence == 0 || fence > maxFence {
		return fmt.Errorf("fenced: %d is not the fence of a lock", fence)
	}
	return nil
}
