package bench

import (
	"fmt"
	"testing"
	"time"

	"github.com/redlock/redlock/fencesql"
	"github.com/redlock/redlock/integration/databases"
	"github.com/stretchr/testify/require"
)

// BenchmarkPrune deletes a table full of old rows, through pgx on one connection. The floor is one
// DELETE, which would block the claims of all those resources until it ends.
func BenchmarkPrune(b *testing.B) {
	servers := databases.Start(b)
	t := newTable("rows", "Prune", "vs one DELETE", "prepared statements left")
	for _, rows := range []int64{10_000, 150_000, 1_000_000} {
		b.Run(fmt.Sprint(rows), func(b *testing.B) {
			db := servers.Postgres(b).Open(b)
			db.SetMaxOpenConns(1)
			store, err := fencesql.New(db, fencesql.Postgres)
			require.NoError(b, err)
			require.NoError(b, store.CreateTable(b.Context()))
			exec := func(statement string) {
				_, err := db.Exec(statement)
				require.NoError(b, err)
			}
			onFullTable := func(work func()) time.Duration {
				exec(fmt.Sprintf(`TRUNCATE redlock_fence; INSERT INTO redlock_fence
					SELECT decode(md5(n::text), 'hex'), 1, '', now() - interval '1 day' FROM generate_series(1, %d) AS n; ANALYZE redlock_fence`, rows))
				began := time.Now()
				work()
				return time.Since(began)
			}
			prepared := func() (n int) {
				require.NoError(b, db.QueryRow("SELECT count(*) FROM pg_prepared_statements").Scan(&n))
				return n
			}
			floor, before := onFullTable(func() { exec("DELETE FROM redlock_fence WHERE claimed_at < now()") }), prepared()
			took := onFullTable(func() {
				deleted, err := store.Prune(b.Context(), time.Hour)
				require.NoError(b, err)
				require.Equal(b, rows, deleted)
			})
			t.add(rows, took, versus(took, floor), prepared()-before)
		})
	}
	t.print()
}
