package fencesql

import (
	"context"
	"database/sql"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// mockPgx is a pool and a transaction of pgx in one, as a service's unit tests have them. It grants
// a claim of one row. integration/fencesqltest has the real pgx.
type mockPgx struct {
	sent       []string
	lateCommit bool // COMMIT succeeds only once it is cancelled
}

func (m *mockPgx) BeginTx(context.Context, struct{}) (*mockPgx, error) { return m, m.send("BEGIN") }
func (m *mockPgx) Rollback(context.Context) error                      { return m.send("ROLLBACK") }

func (m *mockPgx) Commit(ctx context.Context) error {
	if m.lateCommit {
		<-ctx.Done()
	}
	return m.send("COMMIT")
}

func (m *mockPgx) Conn() *struct{} {
	_ = m.send("Conn")
	panic("a mock has no connection")
}

// Stat returns what pgxmock does: empty statistics, whose getters panic.
func (m *mockPgx) Stat() *mockStat { return new(mockStat) }

type mockStat struct{ conns *int32 }

func (s *mockStat) TotalConns() int32 { return *s.conns }
func (s *mockStat) IdleConns() int32  { return *s.conns }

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

func TestTxPgxWorksOnAMock(t *testing.T) {
	_, s := newFake(t, Postgres)
	m := new(mockPgx)
	require.NoError(t, TxPgx(locked(t.Context(), t, "a"), s, m, func(ctx context.Context, tx *mockPgx) error { return ClaimPgx(ctx, s, tx) }))
	require.Equal(t, []string{"BEGIN", "claim", "claim", "COMMIT"}, slices.DeleteFunc(m.sent, func(call string) bool { return call == "Conn" }))
}

// A strict mock fails its test at a call that it does not expect.
func TestClaimPgxByItselfCallsOnlyTheMethodsOfPgxTx(t *testing.T) {
	_, s := newFake(t, Postgres)
	m := new(mockPgx)
	require.NoError(t, ClaimPgx(locked(t.Context(), t, "a"), s, m))
	require.Equal(t, []string{"claim"}, m.sent)
}

func TestACommitOfPgxThatSucceedsAfterItsCancellationIsUnknown(t *testing.T) {
	_, s := newFake(t, Postgres, WithCommitTimeout(time.Millisecond))
	err := TxPgx(locked(t.Context(), t, "a"), s, &mockPgx{lateCommit: true}, func(context.Context, *mockPgx) error { return nil })
	require.ErrorIs(t, err, ErrCommitUnknown)
}

func TestTxPgxRefusesAnIsolationLevelThatItCannotSet(t *testing.T) {
	_, s := newFake(t, Postgres, WithIsolation(sql.LevelSerializable))
	m := new(mockPgx)
	err := TxPgx(locked(t.Context(), t, "a"), s, m, func(context.Context, *mockPgx) error { return nil })
	require.ErrorContains(t, err, "cannot apply WithIsolation")
	require.NotContains(t, m.sent, "BEGIN")
}

func TestClaimPgxRefusesAnotherDialect(t *testing.T) {
	_, s := newFake(t, MySQL)
	m := new(mockPgx)
	require.ErrorContains(t, ClaimPgx(locked(t.Context(), t, "a"), s, m), "dialect Postgres")
	require.Equal(t, []string{"ROLLBACK"}, m.sent)
}
