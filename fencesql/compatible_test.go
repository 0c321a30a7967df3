package fencesql

import (
	"database/sql"
	"database/sql/driver"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAClaimOnTiDBNeedsThePessimisticModeAndReadCommitted(t *testing.T) {
	ctx := locked(t.Context(), t, "a")
	for _, c := range []struct {
		mode, session string
		option        sql.IsolationLevel
		tx, claim     bool // is accepted
	}{
		{mode: "pessimistic", session: "REPEATABLE-READ"},
		{mode: "pessimistic", session: "READ-COMMITTED", tx: true, claim: true},
		{mode: "pessimistic", session: "REPEATABLE-READ", option: sql.LevelReadCommitted, tx: true},
		{mode: "pessimistic", session: "READ-COMMITTED", option: sql.LevelRepeatableRead, claim: true},
		{mode: "optimistic", session: "READ-COMMITTED"},
		{mode: "", session: "READ-COMMITTED", option: sql.LevelReadCommitted},
	} {
		f, s := newFake(t, MySQL, WithIsolation(c.option))
		f.server = []driver.Value{1, "8.0.11-TiDB-v8.5.0", "TiDB Server (Apache License 2.0)"}
		f.settings = map[string][]driver.Value{"SELECT @@tidb_txn_mode, @@transaction_isolation": {c.mode, c.session}}
		for name, accepted := range map[string]bool{"Tx": c.tx, "Claim": c.claim} {
			f.sent = nil
			if err := calls(t, s)[name](ctx); accepted {
				require.NoError(t, err, "%s with %+v", name, c)
			} else {
				require.ErrorContains(t, err, "transaction_isolation='READ-COMMITTED'", "%s with %+v", name, c)
				require.NotContains(t, f.sent, "COMMIT")
			}
		}
	}
}

func TestAClaimOnVitessNeedsASingleShard(t *testing.T) {
	ctx := locked(t.Context(), t, "a")
	for _, server := range [][]driver.Value{
		{0, "8.0.40-Vitess", nil},
		{0, "8.0.40", "Version: 22.0.1 (Git revision 1a2b3c branch 'HEAD') built on Monday"},
	} {
		for _, mode := range []string{"MULTI", "TWOPC", "SINGLE"} {
			f, s := newFake(t, MySQL)
			f.server, f.settings = server, map[string][]driver.Value{"SELECT @@transaction_mode": {mode}}
			for _, name := range []string{"Tx", "Claim"} {
				if err := calls(t, s)[name](ctx); mode == "SINGLE" {
					require.NoError(t, err)
				} else {
					require.ErrorContains(t, err, "transaction_mode='single'", "%s on %v", name, server)
				}
			}
			require.Equal(t, mode == "SINGLE", slices.Contains(f.sent, "COMMIT"))
		}
	}
}

func TestMySQLIsRecognisedWithoutARoundTrip(t *testing.T) {
	f, s := newFake(t, MySQL)
	require.NoError(t, s.Tx(locked(t.Context(), t, "a"), nothing))
	require.Equal(t, []string{"SET", "BEGIN", "INSERT", "SELECT", "SAVEPOINT", "RELEASE", "COMMIT", "SET"}, f.sent)
}
