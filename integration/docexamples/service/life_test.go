//go:build linux

package service

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/databases"
	"github.com/redlock/redlock/integration/harness"
	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestMain(m *testing.M) {
	if os.Getenv(envVersion) != "" {
		runProcess()
		return
	}
	harness.Main()
	m.Run()
}

func TestAServiceThatFollowsTheManualComesToNoHarm(t *testing.T) {
	d := newDeployment(t)

	// 1. The first deploy, SIGTERM at random moments, and a rolling deploy.
	d.start()
	stopLoad := startLoad(t, d.addrs)
	defer stopLoad()
	d.restart(d.beginDay(), 0) // this one is sure to interrupt a job
	for range 2 {
		d.beginDay()
		d.restart(d.Rand.IntN(len(d.Processes)), jobLasts)
	}
	d.deploy(oneServer)

	// 2. Two more servers. Without another prefix, they are refused while the service goes on.
	out, err := d.redlock("init", "--yes")
	require.Error(t, err, out)
	require.Contains(t, out, harness.Host(d.URLs[0]))
	hasty, err := redlock.Open(d.URLs, redlock.WithLogger(nil))
	require.NoError(t, err)
	_, err = hasty.TryLock(t.Context(), "account:payer0")
	require.ErrorIs(t, err, redlock.ErrSettings)
	require.NoError(t, hasty.Close())

	// 3. The same step by the guide. A job that has run under both locks is not repeated
	// afterwards.
	for _, args := range [][]string{{"init", "--prefix", "quorum:", "--yes"}, {"doctor", "--prefix", "quorum:"}} {
		out, err := d.redlock(args...)
		require.NoError(t, err, out)
	}
	d.deploy(both)
	d.beginDay()
	underBoth := d.day
	d.deploy(quorum)
	d.tick(underBoth)

	// 4. A restart of the database. No deploy follows, which would replace a leader that has given
	// up.
	d.restartDatabase()
	d.beginDay()

	// 5. The end. The audit says if no leader has caught up.
	stopLoad()
	d.awaitJobs()
	_ = harness.Poll(30*time.Second, func() error {
		if d.count(unannounced) > 0 {
			return errors.New("the leader is behind")
		}
		return nil
	})
	for i := range d.Processes {
		d.stop(i)
	}
	audit(t, d.db)
	assert.Positive(t, d.count(`SELECT FROM events b, events s, events e WHERE (b.kind, s.kind, e.kind) = ($1, $2, $3)
		AND b.subject = e.subject AND b.process = s.process AND s.at BETWEEN b.at AND e.at`, jobBegan, signalled, jobEnded), "jobs that got SIGTERM")
	t.Logf("%d requests, %d jobs and %d terms, through %d SIGTERMs; the restart of the database caused %d failures",
		d.events(accepted), d.events(jobBegan), d.events(termBegan), d.events(signalled), d.events(reported))
}

// The service has other names and work than the examples of Patterns, so it cannot import them.
func TestTheServiceHasTheOptionsOfPatterns(t *testing.T) {
	page, err := os.ReadFile("../../../docs/patterns.md")
	require.NoError(t, err)
	app, err := os.ReadFile("app_test.go")
	require.NoError(t, err)
	for _, section := range []string{"Semaphore", "Run a scheduled job once", "Background work"} {
		block := regexp.MustCompile("(?s)\n## " + section + "\n.*?```go\n(.*?)```").FindSubmatch(page)
		require.NotNil(t, block, section)
		lines := regexp.MustCompile(`redlock\.(With.*|Outside\(.*?\)\))`).FindAll(block[1], -1)
		require.NotEmpty(t, lines, section)
		for _, line := range lines {
			assert.Contains(t, string(app), string(line), section)
		}
	}
}

const (
	jobLasts = 1500 * time.Millisecond // about how long a job takes
	// downtime is so long that pgx checks each idle connection before its next use.
	downtime = 2 * time.Second
)

// deployment is the service's two processes, with their servers and database.
type deployment struct {
	*harness.World
	postgres *databases.Set
	db       *sql.DB
	dsn      string
	command  string   // the path of redlock
	addrs    []string // by process
	names    []string // by process: the name of its present run
	version  version  // of the processes that start from now on
	day      string   // of the latest job
	mayFail  bool     // the database has been stopped
}

func newDeployment(t *testing.T) *deployment {
	seed := rand.Uint64()
	t.Log("seed", seed)
	postgres := &databases.Set{NoSync: true}
	t.Cleanup(func() { assert.NoError(t, postgres.Close()) })
	database := postgres.Postgres(t)
	d := &deployment{postgres: postgres, db: database.Open(t), dsn: database.DSN(), version: oneServer, command: filepath.Join(t.TempDir(), "redlock"),
		World: harness.NewWorld(t, harness.Standalone{Timing: harness.Defaults, Nodes: 3, Fresh: true,
			Options: []servers.Option{servers.WithAOF()}}, harness.WithSeed(seed))}
	createTables(t, d.db)
	out, err := exec.Command("go", "build", "-C", "../../..", "-buildvcs=false", "-ldflags=-s -w", "-o", d.command, "./cmd/redlock").CombinedOutput()
	require.NoError(t, err, "%s", out)
	return d
}

// start starts both processes.
func (d *deployment) start() {
	for i := range 2 {
		d.addrs, d.names = append(d.addrs, fmt.Sprint("127.0.0.1:", servers.ReservePort(d.T))), append(d.names, "")
		d.Spawn(fmt.Sprint("service", i), func(run int) *exec.Cmd {
			d.names[i] = fmt.Sprint("service", i, ".", run)
			cmd := exec.Command(os.Args[0])
			cmd.Env = append(os.Environ(), "ADDR="+d.addrs[i], envVersion+"="+string(d.version), envName+"="+d.names[i],
				envNodes+"="+strings.Join(d.URLs, ","), envDatabase+"="+d.dsn)
			return cmd
		})
	}
}

// deploy replaces one process after the other, each time on a day with a job.
func (d *deployment) deploy(v version) {
	d.version = v
	for i := range d.Processes {
		d.beginDay()
		d.restart(i, jobLasts)
	}
}

// restart replaces a process at a random moment within the given time. It returns when the new
// process has served a request, and somebody leads.
func (d *deployment) restart(i int, within time.Duration) {
	time.Sleep(time.Duration(d.Rand.Float64() * float64(within)))
	d.stop(i)
	require.NoError(d.T, d.Processes[i].Start())
	d.await("the new process serves", 1, `SELECT FROM events WHERE kind = $1 AND process = $2`, accepted, d.names[i])
	d.await("a process leads", 1, `SELECT FROM terms WHERE ended IS NULL`)
}

// restartDatabase restarts PostgreSQL under load, between two jobs. It stays down until the work of
// the leader has failed in each process.
func (d *deployment) restartDatabase() {
	d.awaitJobs()
	for i := range d.Processes {
		d.checkLog(i)
	}
	d.mayFail = true
	require.NoError(d.T, d.postgres.RestartPostgres(func() {
		time.Sleep(downtime)
		for _, p := range d.Processes {
			d.Await(p.Name+" fails as the leader", func() error {
				if !strings.Contains(p.Log(), failure+"term/") {
					return fmt.Errorf("its log:\n%s", p.Log())
				}
				return nil
			})
		}
	}))
}

// stop sends SIGTERM to a process, which must end without a crash.
func (d *deployment) stop(i int) {
	p := d.Processes[i]
	require.NoError(d.T, recordOf(d.db, d.names[i], signalled, ""))
	require.NoError(d.T, p.Stop())
	require.Empty(d.T, d.Notes().Crashed)
	d.checkLog(i)
}

// checkLog requires that the pool of a process has logged no error. The service's own failures are
// allowed only after the database was stopped, and are then recorded for the audit.
func (d *deployment) checkLog(i int) {
	text := d.Processes[i].Log()
	require.Empty(d.T, regexp.MustCompile(`.*ERROR.*`).FindAllString(text, 5), "in the log of %s", d.names[i])
	for _, line := range regexp.MustCompile(failure+`(.*?): .*`).FindAllStringSubmatch(text, -1) {
		require.True(d.T, d.mayFail, "in the log of %s: %s", d.names[i], line[0])
		require.NoError(d.T, recordOf(d.db, d.names[i], reported, line[1]))
	}
}

// awaitJobs returns when no job is running.
func (d *deployment) awaitJobs() {
	d.await("the jobs end", d.events(jobBegan), `SELECT FROM events WHERE kind = $1`, jobEnded)
}

// beginDay has a new day's job fall due, and returns the process that runs it.
func (d *deployment) beginDay() (runner int) {
	d.day = fmt.Sprint("day", d.events(jobBegan))
	d.tick(d.day)
	return d.count(`SELECT FROM events WHERE kind = $1 AND subject = $2 AND process = $3`, jobBegan, d.day, d.names[1])
}

// tick has a day's job fall due in both processes, and returns when each has begun or skipped it.
func (d *deployment) tick(day string) {
	const decisions = `SELECT FROM events WHERE kind IN ($1, $2) AND subject = $3`
	before := d.count(decisions, jobBegan, jobSkipped, day)
	for _, addr := range d.addrs {
		d.Await(addr+" listens", func() error {
			_, err := post(addr, "day", url.Values{"day": {day}})
			return err
		})
	}
	d.await("each process begins or skips the job", before+len(d.addrs), decisions, jobBegan, jobSkipped, day)
}

// redlock runs the command on all three servers.
func (d *deployment) redlock(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(d.T.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, d.command, args...)
	cmd.Env = []string{"REDLOCK_NODES=" + strings.Join(d.URLs, ",")}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// await waits until a query has so many rows.
func (d *deployment) await(what string, rows int, query string, args ...any) {
	d.Await(what, func() error {
		if n := d.count(query, args...); n < rows {
			return fmt.Errorf("%d of %d rows; the logs:\n%s\n%s", n, rows, d.Processes[0].Log(), d.Processes[1].Log())
		}
		return nil
	})
}

func (d *deployment) events(kind event) int {
	return d.count(`SELECT FROM events WHERE kind = $1`, kind)
}

// count returns how many rows a query has.
func (d *deployment) count(query string, args ...any) (rows int) {
	require.NoError(d.T, d.db.QueryRow(`SELECT count(*) FROM (`+query+`) AS found`, args...).Scan(&rows))
	return rows
}
