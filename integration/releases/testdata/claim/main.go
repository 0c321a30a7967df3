// Claim locks its first argument. Under that lock it commits a transaction of fencesql in each
// database that follows, as a driver and a DSN.
package main

import (
	"context"
	"database/sql"
	"log"
	"os"
	"slices"
	"strings"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/fencesql"
	_ "modernc.org/sqlite"
)

var dialects = map[string]fencesql.Dialect{"pgx": fencesql.Postgres, "mysql": fencesql.MySQL, "sqlite": fencesql.SQLite}

func main() {
	pool, err := redlock.Open(strings.Split(os.Getenv("REDLOCK_NODES"), ","))
	check(err)
	defer pool.Close()
	check(pool.Do(context.Background(), os.Args[1], func(ctx context.Context) error {
		for args := range slices.Chunk(os.Args[2:], 2) {
			db, err := sql.Open(args[0], args[1])
			check(err)
			store, err := fencesql.New(db, dialects[args[0]])
			check(err)
			check(store.CreateTable(ctx))
			check(store.Tx(ctx, func(context.Context, *sql.Tx) error { return nil }))
			check(db.Close())
		}
		return nil
	}))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
