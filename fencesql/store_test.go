package fencesql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Users have these statements in their migrations, and clients of different releases share the
// table.
func TestTheTableIsAStoredFormat(t *testing.T) {
	for name, d := range map[string]Dialect{"postgres": Postgres, "mysql": MySQL, "sqlite": SQLite} {
		golden, err := os.ReadFile("testdata/" + name + ".sql")
		require.NoError(t, err)
		_, s := newFake(t, d)
		require.Equal(t, string(golden), s.CreateTableSQL()+"\n")
	}
}

func TestNewRefusesBadArguments(t *testing.T) {
	db := sql.OpenDB(new(fake))
	defer db.Close()
	_, err := New(nil, Postgres)
	require.ErrorContains(t, err, "sql.Open")
	_, err = New(db, 0)
	require.ErrorContains(t, err, "pass Postgres, MySQL or SQLite")
	_, err = New(db, SQLite, WithIdleLimit(time.Second))
	require.ErrorContains(t, err, "leave WithIdleLimit out")
	for advice, opts := range map[string][]Option{
		"leave it out":     {nil},
		"standard levels":  {WithIsolation(sql.LevelLinearizable), WithIsolation(-1)},
		"up to 24 days":    {WithIdleLimit(-1), WithIdleLimit(25 * 24 * time.Hour)},
		"must be positive": {WithCommitTimeout(0)},
		"schema.table": {WithTable(""), WithTable("a."), WithTable(".a"), WithTable("a.b.c"), WithTable("a\x00"), WithTable("\xff"),
			WithTable(strings.Repeat("a", 64))},
	} {
		for _, opt := range opts {
			_, err := New(db, Postgres, opt)
			require.ErrorContains(t, err, advice)
		}
	}
}

func TestCreateTableWorksWithoutAdvisoryLocks(t *testing.T) {
	f, s := newFake(t, Postgres)
	f.settings = map[string][]driver.Value{postgresOtherSchema: {""}}
	f.fail = func(_ context.Context, statement string) error {
		switch {
		case strings.Contains(statement, "pg_advisory"):
			return postgresError(postgresNoSuchFunction)
		case strings.Contains(statement, "WHERE 1 = 0") && !slices.Contains(f.sent, "CREATE"):
			return postgresError(postgresNoSuchTable)
		}
		return nil
	}
	require.NoError(t, s.CreateTable(t.Context()))
}

func TestPruneRefusesAnAgeThatALockCouldHave(t *testing.T) {
	f, s := newFake(t, Postgres)
	for _, age := range []time.Duration{-time.Hour, 0, 24, time.Hour - 1} {
		_, err := s.Prune(t.Context(), age)
		require.ErrorContains(t, err, "at least an hour")
	}
	require.Empty(t, f.sent)
}
