package databases

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func skipIfShort(t *testing.T) {
	if testing.Short() {
		t.Skip("to set up a server takes seconds, and the tests of fencesql use all of them")
	}
}

func TestEachCallGivesAnEmptyDatabaseWithDurableCommits(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	const fsync = "SELECT current_setting('fsync') = $1"
	s := Start(t)
	for name, c := range map[string]struct {
		create        func(testing.TB) Database
		driver        Driver
		durable, with string
	}{
		"pgx":           {s.Postgres, PGX, fsync, "on"},
		"pq":            {s.Postgres, PQ, fsync, "on"},
		"pgx-pgbouncer": {s.PgBouncer, PGX, fsync, "on"},
		"pq-pgbouncer":  {s.PgBouncer, PQ, fsync, "on"},
		"mariadb":       {s.MariaDB, MySQL, "SELECT @@innodb_flush_log_at_trx_commit = ?", "1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for range 2 {
				d := c.create(t)
				d.Driver = c.driver
				db := d.Open(t)
				_, err := db.Exec("CREATE TABLE account (id INT PRIMARY KEY)")
				require.NoError(t, err)
				var durable bool
				require.NoError(t, db.QueryRow(c.durable, c.with).Scan(&durable))
				require.True(t, durable)
			}
		})
	}
}

func TestACrashOfPgBouncerSparesOtherDatabases(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	s := Start(t)
	earlier, crashed := s.PgBouncer(t), s.PgBouncer(t).pooler
	require.NoError(t, crashed.process.Kill())
	require.Eventually(t, crashed.hasExited, time.Minute, 10*time.Millisecond)
	require.NoError(t, earlier.exec("SELECT 1"))
	require.NoError(t, s.PgBouncer(t).exec("SELECT 1"))
}

func TestServersDieWithACrashedTest(t *testing.T) {
	skipIfShort(t)
	const env = "REDLOCK_TEST_CRASH"
	if os.Getenv(env) != "" {
		s := &Set{NoSync: true}
		pooled := s.PgBouncer(t)
		s.MariaDB(t)
		for _, server := range []*server{s.postgres.server, pooled.pooler, s.mariaDB.server} {
			fmt.Println("server", server.addr, server.dir)
		}
		_, _ = io.Copy(io.Discard, os.Stdin)
		return
	}
	if runtime.GOOS != "linux" {
		t.Skip("only Linux tells children of their parent's death")
	}
	t.Parallel()

	victim := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	victim.Env = append(os.Environ(), env+"=1")
	_, err := victim.StdinPipe()
	require.NoError(t, err)
	out, err := victim.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, victim.Start())
	var addrs []string
	for lines := bufio.NewScanner(out); len(addrs) < 3 && lines.Scan(); {
		if words := strings.SplitN(lines.Text(), " ", 3); words[0] == "server" {
			addrs = append(addrs, words[1])
			t.Cleanup(func() { _ = os.RemoveAll(words[2]) })
		}
	}
	if len(addrs) == 0 {
		require.NoError(t, victim.Wait())
		t.Skip("a server is not installed")
	}
	require.NoError(t, victim.Process.Kill())
	_ = victim.Wait()
	for _, addr := range addrs {
		require.Eventually(t, func() bool {
			c, err := net.Dial("tcp", addr)
			if err == nil {
				_ = c.Close()
			}
			return err != nil
		}, time.Minute, 10*time.Millisecond, "%s still listens", addr)
	}
}
