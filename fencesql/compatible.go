package fencesql

import (
	"context"
	"database/sql"
	"strings"
)

// mysqlServer tells TiDB and Vitess from MySQL. Both speak its protocol, but with their default
// settings a claim does not keep its promise.
type mysqlServer struct {
	isTiDB           bool
	version, comment sql.NullString
}

// mysqlServerColumns are read along with the claim, so they cost no round trip. Only TiDB executes
// the comment.
const mysqlServerColumns = "0 /*T! + 1 */, @@version, @@version_comment"

// check refuses a claim that is not safe on this server. level is that with which the transaction
// was begun, if we know it.
func (s mysqlServer) check(ctx context.Context, query queryRow, level sql.IsolationLevel) error {
	switch {
	case s.isTiDB:
		return checkTiDB(ctx, query, level)
	// An operator can change the version of Vitess, but not the form of the comment.
	case strings.Contains(s.version.String, "Vitess"), strings.Contains(s.comment.String, "(Git revision "):
		return checkVitess(ctx, query)
	}
	return nil
}

// checkTiDB requires READ COMMITTED, which TiDB only has in its pessimistic mode. Otherwise the
// snapshot is taken at BEGIN, and lacks the writes of a transaction that the claim has waited for.
func checkTiDB(ctx context.Context, query queryRow, level sql.IsolationLevel) error {
	var mode, sessionLevel string
	if err := query(ctx, "SELECT @@tidb_txn_mode, @@transaction_isolation").Scan(&mode, &sessionLevel); err != nil {
		return err
	}
	readsCommitted := level == sql.LevelReadCommitted || level == sql.LevelDefault && strings.EqualFold(sessionLevel, "READ-COMMITTED")
	if readsCommitted && strings.EqualFold(mode, "pessimistic") {
		return nil
	}
	return refusal("TiDB would read from a snapshot that is older than the claim",
		"add tidb_txn_mode='pessimistic'&transaction_isolation='READ-COMMITTED' to the DSN, and choose no other isolation level")
}

// checkVitess requires that a transaction stays on one shard. Otherwise the shards commit one after
// another, and the next owner's claim can pass before the data is committed.
func checkVitess(ctx context.Context, query queryRow) error {
	var mode string
	if err := query(ctx, "SELECT @@transaction_mode").Scan(&mode); err != nil || strings.EqualFold(mode, "single") {
		return err
	}
	return refusal("Vitess could commit the claim and the data separately",
		"add transaction_mode='single' to the DSN, and keep the table on the shard of the data")
}
