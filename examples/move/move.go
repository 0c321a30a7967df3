// Package move shows how to move locks to another keyspace without stopping: to other servers, or
// to other settings. Copy what you need.
//
//	version 1   lock the old keyspace                  write with its fence
//	version 2   lock the old one and, inside, the new  write with the higher fence, reserved in both: Both, or both.sh
//	version 3   lock the new keyspace                  write with its fence
//
// Neighbouring versions share a keyspace, which orders their owners and their fences. Versions 1
// and 3 share none. So version 2 logs in to the old servers as another ACL user, and that of
// version 1 is deleted before version 3: a forgotten process then gets no lock.
// docs/operations.md#moving-without-stopping has the procedure. With fencesql, version 2 is just
// one Do inside the other: Tx chooses and reserves the fence.
package move

import (
	"context"
	"errors"

	"github.com/redlock/redlock"
)

// Both runs work while it holds the resource in both keyspaces. The loss of either lock ends work's
// ctx.
//
// Neither lock's own fence would do: an owner of version 3 may come between the two acquires and
// pass the first, and the next owner of version 1 gets less than the second if the old servers'
// clocks are behind.
func Both(ctx context.Context, from, to *redlock.Pool, resource string, work func(ctx context.Context, fence uint64) error) error {
	return from.Do(ctx, resource, func(ctx context.Context) error {
		outer := redlock.FromContext(ctx)
		return to.Do(ctx, resource, func(ctx context.Context) error {
			inner := redlock.FromContext(ctx)
			fence := max(outer.Fence(), inner.Fence())
			if err := errors.Join(outer.ReserveFence(ctx, fence), inner.ReserveFence(ctx, fence)); err != nil {
				return err
			}
			return work(ctx, fence)
		})
	})
}
