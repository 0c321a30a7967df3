package releases

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/redlock/redlock/integration/databases"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// quorumProgram completes the README's statements that lock on a quorum.
const quorumProgram = `package main

import (
	"context"
	"log"
	"time"

	"github.com/redlock/redlock"
)

func main() {
%s
}`

// paymentProgram completes the README's Withdraw, and the call that creates its store. It withdraws
// 30 cents for each idempotency key in its arguments.
const paymentProgram = `package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/fencesql"
)

%s

func main() {
	pool, err := redlock.Open(strings.Split(os.Getenv("REDLOCK_NODES"), ","))
	check(err)
	defer pool.Close()
	db, err := sql.Open("pgx", os.Args[1])
	check(err)
	store, err := %s
	check(err)
	check(store.CreateTable(context.Background()))
	for _, key := range os.Args[2:] {
		if err := Withdraw(context.Background(), pool, store, key, "ann", 30); errors.Is(err, ErrRefused) {
			fmt.Println(key, "is refused")
		} else {
			check(err)
		}
	}
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}`

func TestTheLatestReleasesReadmeStillWorks(t *testing.T) {
	forReleases(t, release.isLatest, func(t *testing.T, old release) {
		programs := readmePrograms(t, old)

		t.Run("one server", func(t *testing.T) {
			k := newKeyspaceOf(t, 1, nil)
			require.Contains(t, k.runSource(t, programs.oneServer).stderr, "locked")
		})
		t.Run("quorum", func(t *testing.T) {
			k := newKeyspaceOf(t, 3, nil)
			redlocktest.Init(t, k.Clients()...)
			require.Regexp(t, `locked, with the fencing token [1-9]`, k.runSource(t, programs.quorum).stderr)
		})
		t.Run("payment", func(t *testing.T) {
			k := newKeyspaceOf(t, 3, nil)
			redlocktest.Init(t, k.Clients()...)
			server := databases.Start(t).Postgres(t)
			db := server.Open(t)
			_, err := db.Exec(`CREATE TABLE entries (id TEXT PRIMARY KEY, account TEXT, cents BIGINT);
				INSERT INTO entries VALUES ('deposit', 'ann', 70)`)
			require.NoError(t, err)

			got := k.runSource(t, programs.payment, server.DSN(), "rent", "rent", "food", "tram")
			require.Equal(t, "tram is refused\n", got.stdout)
			var balance int
			require.NoError(t, db.QueryRow("SELECT SUM(cents) FROM entries").Scan(&balance))
			require.Equal(t, 10, balance)
		})
	})
}

// programs is the Go code of a README, as three whole programs.
type programs struct{ oneServer, quorum, payment string }

func readmePrograms(t *testing.T, r release) programs {
	readme, err := os.ReadFile(filepath.Join(r.source(t), "README.md"))
	require.NoError(t, err)
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(string(readme), -1)
	require.Len(t, blocks, 3, "each block needs a program here")
	newStore := regexp.MustCompile("`(fencesql\\.New\\(.*?)`").FindStringSubmatch(string(readme))
	require.NotNil(t, newStore)
	return programs{
		oneServer: blocks[0][1],
		quorum:    fmt.Sprintf(quorumProgram, blocks[1][1]),
		payment:   fmt.Sprintf(paymentProgram, blocks[2][1], newStore[1]),
	}
}

// runSource runs a program that must succeed. The keyspace's servers replace its list of addresses.
func (k *keyspace) runSource(t *testing.T, source string, args ...string) result {
	source = regexp.MustCompile(`\[\]string\{.*?\}`).ReplaceAllLiteralString(source, fmt.Sprintf("%#v", k.URLs()))
	require.NotContains(t, source, ":6379", "the program would reach a server that is not the test's")
	dir := t.TempDir()
	file, program := filepath.Join(dir, "main.go"), filepath.Join(dir, "program")
	require.NoError(t, os.WriteFile(file, []byte(source), 0o600))
	complaints, err := exec.Command("go", "build", "-ldflags=-s", "-o", program, file).CombinedOutput()
	require.NoError(t, err, "undo this break, or let readmePrograms apply its upgrade step:\n%s", complaints)
	got := start(t, k.URLs(), program, args...).finish()
	got.requireCode(t, 0)
	return got
}
