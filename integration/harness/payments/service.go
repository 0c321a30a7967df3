// Package payments is a workload for the harness: four processes of examples/payments on
// PostgreSQL, and clients that send them transfers. It brings faults that hit a process inside a
// transaction, and the audit of the books as a check.
package payments

import (
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/examples/payments/ledger"
	"github.com/redlock/redlock/integration/databases"
	"github.com/redlock/redlock/integration/harness"
	"github.com/stretchr/testify/require"
)

// Service is the workload. Use a new one for each run. Its processes record no history.
type Service struct {
	Binary    string // see Build
	Databases *databases.Set
	Clients   int           // at least one for each process
	Pause     time.Duration // of a client between two transfers
	Proxied   bool          // each process has links of its own, for harness.LinkFaults

	w         *harness.World // this group is set by Start, then read-only
	db        *sql.DB
	instances []*instance
	load      *load

	receiver receiver
	tally    tally
}

// Start implements [harness.Workload].
func (s *Service) Start(w *harness.World) {
	database := s.Databases.Postgres(w.T)
	s.w, s.db, s.receiver.got = w, database.Open(w.T), map[string]ledger.Receipt{}
	webhook := httptest.NewServer(&s.receiver)
	w.T.Cleanup(webhook.Close)

	for i := range 4 {
		in, name := &instance{index: len(w.Processes)}, fmt.Sprint("payments", i)
		urls := w.URLs
		if s.Proxied {
			urls = w.Connect(name)
		}
		env := []string{
			"PAYMENTS_REDIS=" + strings.Join(urls, ","),
			"PAYMENTS_DATABASE=" + database.DSN() + "&application_name=" + name,
			"PAYMENTS_WEBHOOK=" + webhook.URL,
		}
		in.Process = w.Spawn(name, func(int) *exec.Cmd {
			in.restarts()
			// Nobody is woken when a key is deleted. With a short wait, the next owner comes before
			// the deadline of the last.
			cmd := exec.Command(s.Binary, "-listen", "127.0.0.1:0", "-lock-wait", "200ms",
				"-lock-ttl", w.TTL.String(), "-restart-guard", w.Guard.String(), "-failover", w.Failover.String())
			cmd.Env = env
			return cmd
		})
		s.instances = append(s.instances, in)
	}
	for _, in := range s.instances { // they create the tables at the same time
		s.awaitListening(in)
	}
	s.load = startLoad(s)
}

// Ready returns nil if each process has settled a transfer that was sent after since.
func (s *Service) Ready(since time.Duration) error {
	for _, in := range s.instances {
		if time.Duration(in.served.Load()) < since {
			return errors.New(in.Name + " has settled no transfer")
		}
	}
	return nil
}

// Stop lets each client finish its transfer, and waits until the outbox is empty.
func (s *Service) Stop() {
	s.load.stop()
	s.await("the outbox is empty", func() bool { return !s.exists("SELECT FROM outbox") })
	s.w.T.Logf("%d transfers have an outcome, and %d were booked\n%s", s.Transfers(), len(s.receiver.events()), s.witnessed())
}

// Transfers returns how many transfers have an outcome.
func (s *Service) Transfers() int { return s.load.settled() }

func (s *Service) instance(n int) *instance { return s.instances[n%len(s.instances)] }

func (s *Service) await(what string, happened func() bool) {
	s.w.T.Helper()
	s.w.Await(what, func() error {
		if !happened() {
			return errors.New("it has not happened")
		}
		return nil
	})
}

func (s *Service) awaitListening(in *instance) {
	s.w.Await(in.Name+" listens", func() error {
		require.NotContains(s.w.T, "\n"+in.Log(), "\npayments: ", "it did not start")
		_, err := in.url()
		return err
	})
}

// exists returns whether a query has a row.
func (s *Service) exists(query string, args ...any) (found bool) {
	require.NoError(s.w.T, s.db.QueryRow("SELECT EXISTS ("+query+")", args...).Scan(&found))
	return found
}

// instance is one process of the service, through all its restarts. Its name is its
// application_name in PostgreSQL.
type instance struct {
	*harness.Process
	index  int          // in the world's Processes
	served atomic.Int64 // when a transfer was sent that it has lately settled

	mu   sync.Mutex // guards the fields below
	from int        // where this run begins in the log
	addr string     // "" until this run listens
}

func (in *instance) restarts() {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.Process != nil { // not for the first run
		in.from, in.addr = len(in.Log()), ""
	}
}

var listening = regexp.MustCompile(`msg=listening address=(\S+)\n`)

func (in *instance) url() (string, error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.addr == "" {
		found := listening.FindStringSubmatch(in.Log()[in.from:])
		if found == nil {
			return "", errors.New("the process is down")
		}
		in.addr = found[1]
	}
	return "http://" + in.addr, nil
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
