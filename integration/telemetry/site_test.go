package telemetry

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	redlockotel "github.com/redlock/redlock/otel"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	exporter "go.opentelemetry.io/otel/exporters/prometheus"
	"go.opentelemetry.io/otel/sdk/metric"
)

// monitoring is the instances that one Prometheus will scrape.
type monitoring struct {
	t       *testing.T
	targets []string
}

// start runs Prometheus with the documented alerts.
func (m *monitoring) start() *server {
	rules, err := filepath.Abs("../../docs/alerts.yaml")
	require.NoError(m.t, err)
	return startPrometheus(m.t, fmt.Sprintf(`
global: {scrape_interval: 15s, evaluation_interval: 15s}
rule_files: [%q]
scrape_configs: [{job_name: payments, static_configs: [%s]}]
`, rules, strings.Join(m.targets, ",")))
}

// opener makes a pool with further options.
type opener func(...redlock.Option) (*redlock.Pool, error)

func byURLs(urls ...string) opener {
	return func(opts ...redlock.Option) (*redlock.Pool, error) { return redlock.Open(urls, opts...) }
}

// instance is a target of Prometheus. A deploy replaces its process.
type instance struct {
	t       *testing.T
	open    opener
	process atomic.Pointer[process]
}

// process is a pool with default settings, and its metrics.
type process struct {
	pool    *redlock.Pool
	metrics http.Handler
	unwatch func()
}

// add starts an instance whose series have the label site.
func (m *monitoring) add(site string, open opener) *instance {
	in := &instance{t: m.t, open: open}
	in.deploy()
	m.t.Cleanup(func() { _ = in.pool().Close() })
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		in.process.Load().metrics.ServeHTTP(w, r)
	}))
	m.t.Cleanup(endpoint.Close)
	m.targets = append(m.targets, fmt.Sprintf("{targets: [%q], labels: {site: %q}}", endpoint.Listener.Addr(), site))
	return in
}

func (in *instance) pool() *redlock.Pool { return in.process.Load().pool }

// deploy starts a new process, and shuts the old one down.
func (in *instance) deploy() {
	registry := prometheus.NewRegistry()
	reader, err := exporter.New(exporter.WithRegisterer(registry))
	require.NoError(in.t, err)
	telemetry := redlockotel.New(redlockotel.WithMeterProvider(metric.NewMeterProvider(metric.WithReader(reader))))
	pool, err := in.open(redlock.WithObserver(telemetry.Observer()), redlock.WithLogger(nil))
	require.NoError(in.t, err)
	old := in.process.Swap(&process{pool, promhttp.HandlerFor(registry, promhttp.HandlerOpts{}), telemetry.Watch(pool)})
	if old != nil {
		old.unwatch()
		assert.NoError(in.t, old.pool.Shutdown(bg))
	}
}

// pay takes a lock, and works for so long. Its errors show in the metrics.
func (in *instance) pay(ctx context.Context, resource string, work time.Duration, opts ...redlock.LockOption) {
	_ = in.pool().Do(ctx, resource, func(context.Context) error { time.Sleep(work); return nil }, opts...)
}

// every calls f after each pause, until the test ends.
func every(t *testing.T, pause time.Duration, f func(context.Context)) {
	var loop sync.WaitGroup
	t.Cleanup(loop.Wait)
	ctx := t.Context()
	loop.Go(func() {
		for {
			select {
			case <-time.After(pause):
				f(ctx)
			case <-ctx.Done():
				return
			}
		}
	})
}

// site is three real servers. The address of the last can be made to lead elsewhere.
type site struct {
	t *testing.T
	*servers.Set
	last  *servers.Server
	route atomic.Pointer[func() string]
}

func newSite(t *testing.T, opts ...servers.Option) *site {
	s := &site{t: t, Set: servers.Start(t, 3, append(opts, servers.WithProvider(servers.Processes))...)}
	s.last = s.Server(2)
	s.route.Store(new(s.last.Addr))
	redlocktest.Init(t, s.Clients()...)
	return s
}

func (s *site) opener(own ...redlock.Option) opener {
	last := redis.NewClient(&redis.Options{Addr: s.last.Addr(), Dialer: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, (*s.route.Load())())
	}})
	s.t.Cleanup(func() { _ = last.Close() })
	return func(opts ...redlock.Option) (*redlock.Pool, error) {
		return redlock.New(append(s.Clients()[:2:2], last), append(opts, own...)...)
	}
}

// do sends a command to the last server.
func (s *site) do(args ...any) { require.NoError(s.t, s.last.Client().Do(bg, args...).Err()) }

// reconnect closes the pools' connections to the last server.
func (s *site) reconnect() { s.do("CLIENT", "KILL", "TYPE", "normal") }

// leadTo makes the last node's address lead to another.
func (s *site) leadTo(addr string) { s.dialBy(func() string { return addr }) }

func (s *site) dialBy(route func() string) {
	s.route.Store(&route)
	s.reconnect()
}

func (s *site) another(opts ...servers.Option) *servers.Server {
	return servers.Start(s.t, 1, append(opts, servers.WithProvider(servers.Processes))...).Server(0)
}
