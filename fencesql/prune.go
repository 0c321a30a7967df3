package fencesql

import (
	"context"
	"fmt"
	"strings"
	"time"
)

const (
	youngestPruned = time.Hour
	pruneBatch     = 500
)

// Prune deletes the rows of resources that nobody has claimed for the given time, by the database's
// clock, and returns their number. You need it only if you keep locking new names. It needs no
// lock, and may run beside transactions, because it deletes in small batches. The database user
// needs the permission DELETE on the table.
//
// A former owner that finds no row is still refused: it knows by then that its lock is lost. So age
// must be longer than any TTL, lease or transaction. It is at least an hour.
func (s *Store) Prune(ctx context.Context, age time.Duration) (deleted int64, err error) {
	if ctx == nil {
		return 0, errNilContext
	}
	if age < youngestPruned {
		return 0, fmt.Errorf("fencesql: Prune(%v): give at least an hour, and more than any TTL, lease or transaction lasts", age)
	}
	old := s.dialect.olderThan(int64(age / time.Second))
	for condition, args := old, []any(nil); ; {
		keys, err := s.nextBatch(ctx, condition, args)
		if err == nil && len(keys) > 0 {
			var n int64
			n, err = s.deleteBatch(ctx, keys, old)
			deleted += n
		}
		if err != nil {
			return deleted, fmt.Errorf("fencesql: prune: %w", s.explain(err))
		}
		if len(keys) < pruneBatch {
			return deleted, nil
		}
		condition, args = s.dialect.after(keys[len(keys)-1])
		condition += " AND " + old
	}
}

// nextBatch returns the first keys that meet a condition.
func (s *Store) nextBatch(ctx context.Context, condition string, args []any) (keys []digest, err error) {
	query := s.db.QueryContext
	if len(args) > 0 { // outside a transaction, PgBouncer may part lib/pq's query from its arguments
		tx, err := s.db.BeginTx(ctx, nil)
		if err != nil {
			return nil, err
		}
		defer tx.Commit() // it only reads, and monitors count rollbacks
		query = tx.QueryContext
	}
	rows, err := query(ctx, fmt.Sprintf("SELECT resource FROM %s WHERE %s ORDER BY resource LIMIT %d", s.table, condition, pruneBatch), args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var key []byte
		if err := rows.Scan(&key); err != nil {
			return nil, err
		}
		if len(key) != len(digest{}) {
			return nil, fmt.Errorf("table %s has a row that is not ours; choose another table with WithTable", s.table)
		}
		keys = append(keys, digest(key))
	}
	return keys, rows.Err()
}

// deleteBatch checks the age again: a row may have been claimed since it was read.
func (s *Store) deleteBatch(ctx context.Context, keys []digest, old string) (int64, error) {
	list := make([]string, len(keys))
	for i, key := range keys {
		list[i] = s.dialect.literal(key)
	}
	result, err := s.db.ExecContext(ctx, s.dialect.deleteWhere(s.table, "resource IN ("+strings.Join(list, ", ")+") AND "+old))
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}
