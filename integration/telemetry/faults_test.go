package telemetry

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const withoutVote = "RedlockServerWithoutVote"

// fault is something that the runbook lists under "You have to act", on one server of three.
type fault struct {
	begin func(*site)
	says  string // a pattern for the node's reason in Stats
	alert string // if not withoutVote
	opts  []redlock.Option
	quiet bool // the service takes one lock after the fault has begun, and no other
}

func command(args ...any) func(*site) { return func(s *site) { s.do(args...) } }

func deny(rules ...any) func(*site) {
	return command(append([]any{"ACL", "SETUSER", "default"}, rules...)...)
}

func imitate(q servers.Quirk) func(*site) { return func(s *site) { s.leadTo(s.last.Imitate(q)) } }

func kill(s *site) { s.last.Kill() }

func fillDisk(s *site) {
	s.do("CONFIG", "SET", "dir", "/proc", "save", "3600 1000000")
	s.do("BGSAVE")
}

func demote(s *site) {
	host, port, _ := net.SplitHostPort(s.another().Addr())
	s.do("REPLICAOF", host, port)
}

var bestEffort = []redlock.Option{redlock.WithBestEffort()}

var faults = map[string]fault{
	"dead":        {begin: kill, says: "refused"},
	"dead, quiet": {begin: kill, says: "refused", quiet: true},
	"frozen":      {begin: func(s *site) { s.last.Freeze() }, says: "no (answer|connection)"},
	"slow": {says: "no answer", begin: func(s *site) {
		proxy := servers.Proxy(s.t, s.last.Addr())
		proxy.Delay(400 * time.Millisecond)
		s.leadTo(proxy.Addr())
	}},
	"a password":                             {says: "NOAUTH", begin: func(s *site) { s.leadTo(s.another(servers.WithPassword("secret")).Addr()) }},
	"a password, while the connection lasts": {begin: deny(">secret"), says: "^$"},
	"TLS": {says: "hung up", begin: func(s *site) {
		_, addr := servers.StartTLS(s.t, servers.NewCertificate(s.t))
		s.leadTo(addr)
	}},
	"a dialer panics": {says: "panicked", begin: func(s *site) { s.dialBy(func() string { panic("a bug") }) }},

	"no EVALSHA":       {begin: deny("-evalsha"), says: "NOPERM"},
	"no DEL":           {begin: deny("-del"), says: "NOPERM"},
	"no INFO":          {begin: deny("-info"), says: "grant its user"},
	"no keys of locks": {begin: deny("resetkeys", "~lock:redlock:*"), alert: "RedlockReleasesRefused"},

	"full memory":              {begin: command("CONFIG", "SET", "maxmemory", "1"), says: "OOM"},
	"full memory, best effort": {begin: command("CONFIG", "SET", "maxmemory", "1"), says: "OOM", opts: bestEffort},
	"full disk":                {begin: fillDisk, says: "MISCONF"},
	"full disk, quiet":         {begin: fillDisk, says: "MISCONF", quiet: true},
	"too many clients": {says: "max number of clients", begin: func(s *site) {
		s.do("CONFIG", "SET", "maxclients", "1")
		s.reconnect()
	}},
	"foreign data": {begin: command("SET", rig.StateKey, "x"), says: "cannot be read"},
	"eviction":     {begin: command("CONFIG", "SET", "maxmemory", "1gb", "maxmemory-policy", "allkeys-lru"), says: "evict"},

	"a replica":                {begin: demote, says: "not a master"},
	"a replica, best effort":   {begin: demote, says: "READONLY|promoted", opts: bestEffort},
	"no replicas":              {begin: command("CONFIG", "SET", "min-replicas-to-write", "1"), says: "promoted"},
	"no replicas, best effort": {begin: command("CONFIG", "SET", "min-replicas-to-write", "1"), says: "NOREPLICAS|promoted", opts: bestEffort},
	"another node's server":    {begin: func(s *site) { s.leadTo(s.Server(0).Addr()) }, says: "same server"},
	"a cluster node": {says: "cluster node", begin: func(s *site) {
		s.leadTo(s.another(servers.WithArgs("--cluster-enabled", "yes")).Addr())
	}},
	"a web server": {says: "not a Redis reply", begin: func(s *site) {
		web := httptest.NewServer(http.NotFoundHandler())
		s.t.Cleanup(web.Close)
		s.leadTo(web.Listener.Addr().String())
	}},
	"Envoy":              {begin: func(s *site) { s.leadTo(servers.ImitateEnvoy(s.t, s.All()[2:])) }, says: "proxy"},
	"hash slots":         {begin: imitate(servers.HashSlots), says: "CROSSSLOT"},
	"no TIME in scripts": {begin: imitate(servers.NoTimeInScripts), says: "its scripts"},

	"two lists of nodes": {says: "two servers contend", begin: func(s *site) { s.stranger(append(s.URLs()[:2:2], s.another().URL())...) }},
	"other settings": {says: "its clients have", opts: bestEffort, begin: func(s *site) {
		theirs := s.another()
		redlocktest.Init(s.t, theirs.Client())
		s.stranger(theirs.URL())
		s.leadTo(theirs.Addr())
	}},
	"a clock step":      {begin: func(s *site) { s.last.StepClock(time.Minute) }, alert: "RedlockClockStepped"},
	"a damaged counter": {begin: command("HSET", rig.StateKey, fence.StripesOf([]string{"a"})[0], "x"), says: "fence counter"},
	"a newer version":   {begin: command("HSET", rig.StateKey, protocol.MarkerField, "redlock/9 x"), says: "another version"},
	"a damaged marker":  {begin: command("HSET", rig.StateKey, protocol.MarkerField, "x"), says: "marker is damaged"},
}

// stranger runs a client that nobody monitors.
func (s *site) stranger(urls ...string) {
	p, err := redlock.Open(urls, redlock.WithLogger(nil))
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = p.Close() })
	rig.MustAcquire(s.t, p, "theirs")
}

// victim is a service that works until its fault begins.
type victim struct {
	*instance
	fault
	site *site // nil if begin needs none
}

func addVictims(t *testing.T, m *monitoring) map[string]victim {
	victims := map[string]victim{}
	for name, f := range faults {
		s := newSite(t, servers.WithClock(), servers.WithArgs("--enable-protected-configs", "yes"))
		victims[name] = victim{m.add(name, s.opener(f.opts...)), f, s}
	}

	s := newSite(t)
	sentinel := s.another(servers.WithSentinel())
	host, port, _ := net.SplitHostPort(s.last.Addr())
	require.NoError(t, sentinel.Client().Do(bg, "SENTINEL", "MONITOR", "locks", host, port, 1).Err())
	urls := append(s.URLs()[:2:2], "redis+sentinel://"+sentinel.Addr()+"?master_name=locks")
	victims["no Sentinel"] = victim{m.add("no Sentinel", byURLs(urls...)),
		fault{begin: func(s *site) { sentinel.Kill(); s.reconnect() }, says: "names the master"}, s}

	slot := protocol.SlotOf("lock:", 2, 3).Number
	onCluster := func(name, says string, begin func(*servers.Cluster)) {
		c := servers.StartCluster(t, servers.ClusterSpec{Shards: 3}, servers.WithArgs("--cluster-require-full-coverage", "no"))
		redlocktest.InitUniversal(t, "lock:", 3, c.NewClient())
		victims[name] = victim{m.add(name, byURLs(c.URL(3))), fault{begin: func(*site) { begin(c) }, says: says}, nil}
	}
	onCluster("a dead shard", "refused|master", func(c *servers.Cluster) { c.Master(slot).Kill() })
	onCluster("a migration", "migrating", func(c *servers.Cluster) {
		c.BeginMigration(slot, c.Master(protocol.SlotOf("lock:", 0, 3).Number))
	})
	return victims
}

// addHealthy runs four instances in as many zones. Their callers contend for the same resources,
// and many hang up. One instance is deployed again and again.
func addHealthy(t *testing.T, m *monitoring) {
	s := newSite(t)
	for zone := range 4 {
		var urls []string
		for i, server := range s.All() {
			proxy := servers.Proxy(t, server.Addr())
			proxy.Delay(time.Duration(1+3*((zone+i)%3)) * time.Millisecond)
			urls = append(urls, "redis://"+proxy.Addr())
		}
		in := m.add("healthy", byURLs(urls...))
		for caller := range 24 {
			resource := fmt.Sprint("account:", caller)
			every(t, 0, func(ctx context.Context) {
				// All zones ask at the same instant, as for a job.
				const period = 480 * time.Millisecond
				phase := time.Duration(caller) * period / 24
				time.Sleep(time.Until(time.Now().Add(-phase).Truncate(period).Add(period + phase)))
				in.pay(ctx, resource, period/2, redlock.WithMaxWait(0))
			})
		}
		for _, opts := range [][]redlock.LockOption{nil, nil, {redlock.WithMaxWait(0)}, {redlock.WithPermits(2)}} {
			every(t, 100*time.Millisecond, func(ctx context.Context) {
				ctx, hangUp := context.WithTimeout(ctx, rand.N(50*time.Millisecond))
				defer hangUp()
				time.AfterFunc(rand.N(50*time.Millisecond), hangUp)
				in.pay(ctx, "hot", 10*time.Millisecond, opts...)
			})
			every(t, 100*time.Millisecond, func(ctx context.Context) { in.pay(ctx, "queue", 50*time.Millisecond, opts...) })
		}
		if zone == 0 {
			every(t, 20*time.Second, func(context.Context) { in.deploy() })
		}
	}
}

// TestAlertsFireForFaultsAndOnlyForThem takes eight minutes, because neither the pools' settings
// nor the rules are changed.
func TestAlertsFireForFaultsAndOnlyForThem(t *testing.T) {
	rig.SkipIfShort(t)
	servers.NeedsClusters(t)
	requireCommand(t, "prometheus")

	// 1. All services work, and Prometheus has seen that.
	m := &monitoring{t: t}
	victims, restarted := addVictims(t, m), newSite(t)
	rolling := m.add("a rolling restart", restarted.opener())
	every(t, time.Second, func(ctx context.Context) { rolling.pay(ctx, "a", 0) })
	busySite, idleSite := newSite(t), newSite(t)
	busy, idle := m.add("an outage", busySite.opener()), m.add("an outage, quiet", idleSite.opener())
	every(t, time.Second, func(ctx context.Context) { busy.pay(ctx, "a", 0) })
	rig.AwaitVotes(t, idle.pool(), 0, 1, 2)
	addHealthy(t, m)
	for _, v := range victims {
		rig.AwaitVotes(t, v.pool(), 0, 1, 2)
	}
	prom := m.start()
	query := func(t require.TestingT, format string, args ...any) map[string]string {
		series, err := prom.query(fmt.Sprintf(format, args...))
		require.NoError(t, err)
		return series
	}
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		assert.Len(c, query(c, "redlock_node_votes == 1"), 3*len(m.targets))
	}, 2*time.Minute, time.Second)

	// 2. The faults last for longer than any rule waits. One site is restarted as the runbook says,
	// and two lose all their servers.
	for _, server := range slices.Concat(busySite.All(), idleSite.All()) {
		server.Kill()
	}
	_, err := idle.pool().TryLock(bg, "a")
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	for _, v := range victims {
		v.begin(v.site)
		if v.quiet {
			time.AfterFunc(5*time.Second, func() { v.pay(bg, "a", 0) })
		} else {
			every(t, time.Second, func(ctx context.Context) { v.pay(ctx, "a", 0) })
		}
	}
	over := time.After(6*time.Minute + 30*time.Second)
	for i, server := range restarted.All() {
		server.Restart()
		for _, want := range []bool{false, true} {
			require.Eventually(t, func() bool { return rolling.pool().Stats().Nodes[i].Votes == want }, 2*time.Minute, time.Second/4)
		}
	}
	<-over

	// 3. What has fired?
	const everFired = `count by (alertname) (max_over_time(ALERTS{alertstate="firing", site=%q}[1h]))`
	for name, v := range victims {
		n := v.pool().Stats().Nodes[2]
		t.Logf("%s: %s%s: %v", name, n.Down, n.NoVote, query(t, everFired, name))
		assert.Regexp(t, v.says, n.Down+n.NoVote, name)
		assert.Len(t, query(t, `ALERTS{alertstate="firing", site=%q, alertname=%q}`, name, cmp.Or(v.alert, withoutVote)), 1, name)
		assert.NotContains(t, query(t, everFired, name), "map[alertname:RedlockNoQuorum]", name)
	}
	for _, name := range []string{"an outage", "an outage, quiet"} {
		assert.Len(t, query(t, `ALERTS{alertstate="firing", site=%q, alertname="RedlockNoQuorum"}`, name), 1, name)
		assert.NotContains(t, query(t, everFired, name), "map[alertname:RedlockNextFailureStopsLocks]", name)
	}
	assert.Empty(t, query(t, everFired, "a rolling restart"))
	assert.Empty(t, query(t, everFired, "healthy"))
	for _, outcome := range []string{"acquired", "held", "cancelled"} {
		assert.NotEmpty(t, query(t, `redlock_acquire_duration_seconds_count{site="healthy", redlock_outcome=%q} > 100`, outcome), outcome)
	}
}
