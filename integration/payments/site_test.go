//go:build linux

package payments

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock/examples/payments/ledger"
	"github.com/redlock/redlock/integration/databases"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// build compiles the service, and returns its path.
func build(t *testing.T, flags ...string) string {
	binary := filepath.Join(t.TempDir(), "payments")
	cmd := exec.Command("go", append([]string{"build", "-buildvcs=false", "-o", binary}, flags...)...)
	cmd.Dir = "../../examples/payments"
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return binary
}

// withoutFencesql returns an overlay that replaces that package with testdata/unfenced. So the service needs no unsafe flag.
func withoutFencesql(t *testing.T) string {
	here, err := os.Getwd()
	require.NoError(t, err)
	files, err := filepath.Glob(filepath.Join(here, "../../fencesql/*.go"))
	require.NoError(t, err)
	replace := map[string]string{}
	for _, file := range files {
		replace[file] = ""
	}
	replace[filepath.Join(here, "../../fencesql/unfenced.go")] = filepath.Join(here, "testdata/unfenced/fencesql.go")
	text, err := json.Marshal(map[string]any{"Replace": replace})
	require.NoError(t, err)
	overlay := filepath.Join(t.TempDir(), "overlay.json")
	require.NoError(t, os.WriteFile(overlay, text, 0o600))
	return overlay
}

// site is a deployment of the service.
type site struct {
	t         *testing.T
	ttl       time.Duration
	redis     *servers.Set
	db        *sql.DB
	receiver  *receiver
	processes []*process
}

func startSite(t *testing.T, binary string, ttl time.Duration) *site {
	database := databases.Start(t).Postgres(t)
	s := &site{t: t, ttl: ttl, db: database.Open(t), receiver: &receiver{got: map[string]ledger.Receipt{}}}
	s.redis = servers.Start(t, 5, servers.WithProvider(servers.NeedsProcesses(t)))
	redlocktest.Init(t, s.redis.Clients()...)
	webhook := httptest.NewServer(s.receiver)
	t.Cleanup(webhook.Close)

	for i := range 4 {
		p := &process{t: t, name: fmt.Sprint("payments", i), logFile: filepath.Join(t.TempDir(), "log")}
		// Nobody is woken when a key is deleted. With a short wait, the next owner comes before the deadline of the last.
		p.args = []string{binary, "-listen", "127.0.0.1:0", "-lock-ttl", ttl.String(), "-lock-wait", "200ms"}
		p.env = []string{
			"PAYMENTS_REDIS=" + strings.Join(s.redis.URLs(), ","),
			"PAYMENTS_DATABASE=" + database.DSN() + "&application_name=" + p.name,
			"PAYMENTS_WEBHOOK=" + webhook.URL,
		}
		p.start()
		t.Cleanup(p.cleanUp)
		s.processes = append(s.processes, p)
	}
	for _, p := range s.processes { // they have created the tables at the same time
		p.awaitListening()
	}
	return s
}

// ownerOf returns the process that has a key on the first server, or nil.
func (s *site) ownerOf(key string) *process {
	token := s.redis.Server(0).Client().Get(s.t.Context(), key).Val()
	for _, p := range s.processes {
		if strings.HasSuffix(token, p.tokenSuffix()) {
			return p
		}
	}
	return nil
}

// locksOf returns the keys that a process has on a majority of the servers.
func (s *site) locksOf(p *process) (keys []string) {
	const script = `local found = {}
		for _, key in ipairs(redis.call('KEYS', 'lock:[ao]*')) do
			if string.find(redis.call('GET', key) or '', ARGV[1]) then table.insert(found, key) end
		end
		return found`
	votes := map[string]int{}
	for _, c := range s.redis.Clients() {
		found, err := c.Eval(s.t.Context(), script, nil, p.tokenSuffix()+"$").StringSlice()
		require.NoError(s.t, err)
		for _, key := range found {
			if votes[key]++; votes[key] == s.redis.Len()/2+1 {
				keys = append(keys, key)
			}
		}
	}
	return keys
}

// exists returns whether a query has a row.
func (s *site) exists(query string, args ...any) (found bool) {
	require.NoError(s.t, s.db.QueryRow("SELECT EXISTS ("+query+")", args...).Scan(&found))
	return found
}

// logged counts a text in the logs of all processes.
func (s *site) logged(text string) (n int) {
	for _, p := range s.processes {
		n += strings.Count(p.log(), text)
	}
	return n
}

func (s *site) awaitEmptyOutbox() {
	await(s.t, s.ttl, "an empty outbox", func() bool { return !s.exists("SELECT FROM outbox") })
}

// shutDown ends all processes as a deploy does.
func (s *site) shutDown() {
	for _, p := range s.processes {
		p.signal(syscall.SIGTERM)
	}
	for _, p := range s.processes {
		assert.NoError(s.t, p.cmd.Wait(), p.name)
	}
}

// process is one instance of the service, through all its restarts.
type process struct {
	t         *testing.T
	name      string // its application_name in PostgreSQL
	args, env []string
	logFile   string

	cmd    *exec.Cmd // only the test's goroutine touches these
	starts int

	url atomic.Pointer[string] // nil while it is down
}

func (p *process) start() {
	log, err := os.OpenFile(p.logFile, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	require.NoError(p.t, err)
	defer log.Close()
	p.cmd = exec.Command(p.args[0], p.args[1:]...)
	p.cmd.Env, p.cmd.Stderr, p.cmd.SysProcAttr = p.env, log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	require.NoError(p.t, p.cmd.Start())
	p.starts++
}

var listening = regexp.MustCompile(`msg=listening address=(\S+)\n`)

func (p *process) awaitListening() {
	await(p.t, 0, p.name+" to listen", func() bool {
		log := p.log()
		require.NotContains(p.t, "\n"+log, "\npayments: ", "it did not start")
		found := listening.FindAllStringSubmatch(log, -1)
		if len(found) == p.starts {
			p.url.Store(new("http://" + found[p.starts-1][1]))
		}
		return len(found) == p.starts
	})
}

// tokenSuffix returns how its tokens end: with the default label, which is host:pid.
func (p *process) tokenSuffix() string { return fmt.Sprint(":", p.cmd.Process.Pid) }

func (p *process) log() string {
	text, err := os.ReadFile(p.logFile)
	require.NoError(p.t, err)
	return string(text)
}

func (p *process) signal(s syscall.Signal) { require.NoError(p.t, p.cmd.Process.Signal(s), p.name) }

// pause returns once all threads have stopped.
func (p *process) pause() {
	p.signal(syscall.SIGSTOP)
	var err error = unix.EINTR
	for err == unix.EINTR {
		err = unix.Waitid(unix.P_PID, p.cmd.Process.Pid, new(unix.Siginfo), unix.WSTOPPED, nil)
	}
	require.NoError(p.t, err, "%s has ended by itself", p.name)
}

func (p *process) resume() { p.signal(syscall.SIGCONT) }

func (p *process) kill() {
	p.url.Store(nil)
	_ = p.cmd.Process.Kill()
	_ = p.cmd.Wait()
}

func (p *process) cleanUp() {
	p.kill()
	if log := p.log(); p.t.Failed() {
		p.t.Logf("the log of %s ends with:\n%s", p.name, log[max(0, len(log)-4000):])
	}
}

// receiver is the outbox's webhook. It refuses every tenth delivery.
type receiver struct {
	mu         sync.Mutex // guards the fields below
	deliveries int
	got        map[string]ledger.Receipt
}

func (r *receiver) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	var events []ledger.Receipt
	err := json.NewDecoder(request.Body).Decode(&events)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.deliveries++; err != nil || r.deliveries%10 == 0 {
		w.WriteHeader(http.StatusInternalServerError)
		return
	}
	for _, e := range events {
		if _, duplicate := r.got[e.Key]; !duplicate {
			r.got[e.Key] = e
		}
	}
}

func (r *receiver) events() map[string]ledger.Receipt {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.got)
}
