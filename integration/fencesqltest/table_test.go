package fencesqltest

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/fencesql"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Clients of different releases share the table, so this is a stored format.
func TestARowHasTheDigestsOfTheNameAndOfTheOwnersToken(t *testing.T) {
	on(t, drivers, func(t *testing.T, s *site) {
		ctx := s.own("abc")
		require.NoError(t, s.store.Tx(ctx, nothing))
		var name, owner []byte
		var fence uint64
		require.NoError(t, s.db.QueryRow("SELECT resource, fence, owner FROM redlock_fence").Scan(&name, &fence, &owner))
		l := redlock.FromContext(ctx)
		token := sha256.Sum256([]byte(l.Token()))
		require.Equal(t, "ba7816bf8f01cfea414140de5dae2223", fmt.Sprintf("%x", name))
		require.Equal(t, l.Fence(), fence)
		require.Equal(t, token[:16], owner)
	})
}

func TestAMissingTableSaysWhatToDo(t *testing.T) {
	on(t, drivers, func(t *testing.T, s *site) {
		for _, name := range []string{"missing", "nowhere.missing"} {
			store := s.newStore(s.db, fencesql.WithTable(name))
			require.ErrorContains(t, store.Tx(s.own(resource), forbidden(t)), "call Store.CreateTable")
			_, err := store.Prune(t.Context(), time.Hour)
			require.ErrorContains(t, err, "call Store.CreateTable")
		}
		inUse, _ := s.db.usage()
		require.Zero(t, inUse)
	})
}

func TestManyMayCreateTheTableAtOnce(t *testing.T) {
	on(t, drivers, func(t *testing.T, s *site) {
		s.db.SetMaxIdleConns(6)
		for round := range 4 {
			store := s.newStore(s.db, fencesql.WithTable(fmt.Sprint("fence", round)))
			var results []func() error
			for range 6 {
				results = append(results, background(func() error { return store.CreateTable(t.Context()) }))
			}
			for _, result := range results {
				require.NoError(t, result())
			}
		}
	})
}

func TestCreateTableKeepsRowsAndRefusesAnotherTable(t *testing.T) {
	on(t, dialects, func(t *testing.T, s *site) {
		require.NoError(t, s.store.Tx(s.own(resource), nothing))
		require.NoError(t, s.store.CreateTable(t.Context()))
		require.EqualValues(t, 1, s.number("SELECT count(*) FROM redlock_fence"))
		require.ErrorContains(t, s.newStore(s.db, fencesql.WithTable("wallet")).CreateTable(t.Context()), "choose a name with WithTable")
		require.ErrorContains(t, s.newStore(s.db, fencesql.WithTable("nowhere.fence")).CreateTable(t.Context()), "create table")
	})
}

func TestTableNamesStayText(t *testing.T) {
	on(t, drivers, func(t *testing.T, s *site) {
		schema := map[fencesql.Dialect]string{fencesql.Postgres: "public", fencesql.MySQL: s.server.Name, fencesql.SQLite: "main"}[s.dialect]
		for _, name := range []string{"select", `x"; DROP TABLE wallet; --`, "x`; DROP TABLE wallet; #", `it's ? $1 %s \ é`, "stored"} {
			if s.driver == onBun.driver && strings.Contains(name, "'") {
				// This driver takes the quote for the start of a string, and the claim fails.
				continue
			}
			bare, qualified := s.newStore(s.db, fencesql.WithTable(name)), s.newStore(s.db, fencesql.WithTable(schema+"."+name))
			require.NoError(t, qualified.CreateTable(t.Context()))
			former := s.own(resource)
			require.NoError(t, qualified.Tx(s.own(resource), add(1)))
			require.ErrorIs(t, bare.Tx(former, forbidden(t)), fencesql.ErrStale, name)
			_, err := bare.Prune(t.Context(), time.Hour)
			require.NoError(t, err)
		}
	})
}

// age makes all rows two hours older.
func (s *site) age() {
	s.exec("UPDATE redlock_fence SET claimed_at = claimed_at - %s",
		map[fencesql.Dialect]string{fencesql.Postgres: "interval '2 hours'", fencesql.MySQL: "INTERVAL 2 HOUR", fencesql.SQLite: "7200"}[s.dialect])
}

func (s *site) prune(age time.Duration) int64 {
	deleted, err := s.store.Prune(s.patient(s.t.Context()), age)
	require.NoError(s.t, err)
	return deleted
}

func TestPruneDeletesOnlyRowsThatWereNotClaimed(t *testing.T) {
	on(t, drivers, func(t *testing.T, s *site) {
		for names := range slices.Chunk(numbered(600), 100) { // more than one batch
			l, err := s.pool.MultiLock(t.Context(), names)
			require.NoError(t, err)
			require.NoError(t, s.store.Tx(l.Context(), nothing))
			require.NoError(t, l.Unlock(t.Context()))
		}
		leader := s.own("leader")
		require.NoError(t, s.store.Tx(leader, nothing))
		s.age()
		require.NoError(t, s.store.Tx(leader, nothing))
		require.Zero(t, s.prune(3*time.Hour))
		require.EqualValues(t, 600, s.prune(time.Hour))
		require.EqualValues(t, 1, s.number("SELECT count(*) FROM redlock_fence"))
	})
}

const manyRows = "INSERT INTO redlock_fence SELECT decode(md5(n::text), 'hex'), 1, '', now() FROM generate_series(1, 20000) AS n"

func TestPruneLeavesAFixedNumberOfPreparedStatements(t *testing.T) {
	onEach(t, []backend{onPgx}, func(t *testing.T, s *site) {
		s.db.SetMaxIdleConns(1) // so the count is that of Prune's connection
		const prepared = "SELECT count(*) FROM pg_prepared_statements"
		s.exec(manyRows)
		s.age()
		before := s.number(prepared)
		require.EqualValues(t, 20000, s.prune(time.Hour))
		require.Equal(t, before+2, s.number(prepared))
	})
}

// By default lib/pq prepares and executes a query with arguments in separate round trips, between
// which PgBouncer may give the server's connection to another client.
func TestPruneWorksThroughABusyPgBouncer(t *testing.T) {
	onEach(t, []backend{onPooledPq}, func(t *testing.T, s *site) {
		s.exec(manyRows)
		s.age()
		others, stop := context.WithCancel(t.Context())
		var busy sync.WaitGroup
		defer busy.Wait()
		defer stop()
		for range 3 {
			busy.Go(func() {
				for others.Err() == nil {
					assert.NoError(t, s.db.QueryRow("SELECT 1").Scan(new(int)))
				}
			})
		}
		store := s.newStore(s.open(strings.Replace(s.dsn, "&binary_parameters=yes", "", 1)))
		deleted, err := store.Prune(t.Context(), time.Hour)
		require.NoError(t, err)
		require.EqualValues(t, 20000, deleted)
	})
}

func TestPruneSparesARowThatIsClaimedMeanwhile(t *testing.T) {
	on(t, dialects, func(t *testing.T, s *site) {
		require.NoError(t, s.store.Tx(s.own(resource), nothing))
		s.age()
		db, err := openSpy(s.api, string(s.driver), s.dsn, func(statement string) {
			if strings.HasPrefix(statement, "DELETE") {
				require.NoError(t, s.store.Tx(s.own(resource), nothing))
			}
		})
		require.NoError(t, err)
		defer db.Close()
		deleted, err := s.newStore(db).Prune(t.Context(), time.Hour)
		require.NoError(t, err)
		require.Zero(t, deleted, "a fresh row was pruned")
	})
}

// The former owner's lock is still valid when its Tx begins.
func TestAFormerOwnerIsRefusedAfterTheRowWasPruned(t *testing.T) {
	on(t, drivers, func(t *testing.T, s *site) {
		former := s.own(resource)
		db, err := openSpy(s.api, string(s.driver), s.dsn, func(statement string) {
			if strings.Contains(statement, "INSERT INTO") {
				s.lose(former)
				require.NoError(t, s.store.Tx(s.own(resource), add(1)))
				s.age()
				require.EqualValues(t, 1, s.prune(time.Hour))
			}
		})
		require.NoError(t, err)
		defer db.Close()
		require.ErrorIs(t, s.newStore(db).Tx(former, add(666)), redlock.ErrLost)
		require.EqualValues(t, 101, s.balance())
	})
}
