package fencesql

import (
	"context"
	"database/sql"
	"testing"

	"github.com/stretchr/testify/require"
)

// mockPgx is a pool and a transaction of pgx in one, as a service's unit tests have them. It grants
// a claim of one row. integration/fencesqltest has the real pgx.
type mockPgx struct{ sent []string }

func (m *mockPgx) BeginTx(context.Context, struct{}) (*mockPgx, error) { return m, m.send("BEGIN") }
func (m *mockPgx) Commit(context.Context) error                        { return m.send("COMMIT") }
func (m *mockPgx) Rollback(context.Context) error                      { return m.send("ROLLBACK") }
func (m *mockPgx) Conn() *struct{}                                     { panic("a mock has no connection") }

func (m *mockPgx) QueryRow(context.Context, string, ...any) Row {
	return scanFunc(func(dest ...any) error {
		*dest[0].(*int) = 1
		return m.send("claim")
	})
}

func (m *mockPgx) send(statement string) error {
	m.sent = append(m.sent, statement)
	return nil
}

func TestTxPgxAndClaimPgxWorkOnAMock(t *testing.T) {
	_, s := newFake(t, Postgres)
	m, ctx := new(mockPgx), locked(t.Context(), t, "a")
	require.NoError(t, TxPgx(ctx, s, m, func(ctx context.Context, tx *mockPgx) error { return ClaimPgx(ctx, s, tx) }))
	require.NoError(t, ClaimPgx(ctx, s, m))
	require.Equal(t, []string{"BEGIN", "claim", "claim", "COMMIT", "claim"}, m.sent)
}

func TestTxPgxRefusesAnIsolationLevelThatItCannotSet(t *testing.T) {
	_, s := newFake(t, Postgres, WithIsolation(sql.LevelSerializable))
	m := new(mockPgx)
	err := TxPgx(locked(t.Context(), t, "a"), s, m, func(context.Context, *mockPgx) error { return nil })
	require.ErrorContains(t, err, "cannot apply WithIsolation")
	require.Empty(t, m.sent)
}

func TestClaimPgxRefusesAnotherDialect(t *testing.T) {
	_, s := newFake(t, MySQL)
	m := new(mockPgx)
	require.ErrorContains(t, ClaimPgx(locked(t.Context(), t, "a"), s, m), "dialect Postgres")
	require.Equal(t, []string{"ROLLBACK"}, m.sent)
}
