package fencesql

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// catchUpTimeout bounds what catchUp adds to a call that has failed.
const catchUpTimeout = 2 * time.Second

// catchUp follows a claim that has failed with err. Without a restart guard, a server that has lost
// its counters may give tokens below the stored ones, for as long as its clock is behind. So a
// refused owner reserves the stored token, and the next lock gets a higher one. Its own token stays
// refused: another owner may have written since its last transaction.
//
// It ignores errors. Most refused owners have lost their lock, and otherwise the next one tries
// again.
func (s *Store) catchUp(ctx context.Context, c *claim, query queryRow, err error) {
	// During a move, if only one keyspace caught up, the other could reserve none of its tokens,
	// for any resource.
	if !errors.Is(err, ErrStale) || c.moving {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	keys := literals(c.rows).join(func(r row) string { return s.dialect.literal(r.resource) })
	var stored uint64
	if query(ctx, fmt.Sprintf("SELECT max(fence) FROM %s WHERE resource IN (%s)", s.table, keys)).Scan(&stored) != nil {
		return
	}
	for _, l := range c.locks {
		if excludesWriters(l) {
			_ = l.ReserveFence(ctx, stored)
		}
	}
}
