package servers

import "fmt"

// Option chooses how the servers of a set are started.
type Option func(*config)

type config struct {
	name     string   // of the test, for labels
	provider Provider // "" if any will do
	user     string   // whose password it is; "" for the default user
	password string
	args     []string // for redis-server, after our own
	persist  persistence
	unix     bool         // a unix socket beside the port
	clock    bool         // a wall clock of its own
	sentinel bool         // Redis Sentinels instead of servers of data
	peers    *PeerNetwork // nil: none
}

// persistence is what a server keeps on disk.
type persistence int

const (
	inMemory persistence = iota
	aof
	rdb
)

// WithProvider asks for one kind of server, whatever REDLOCK_TEST_PROVIDER says. Tests use it
// mostly to run on each kind in [Providers].
func WithProvider(p Provider) Option {
	return func(c *config) { c.provider = p }
}

// WithPassword makes the servers ask for a password. URL and Client contain it.
func WithPassword(password string) Option {
	return func(c *config) { c.password = password }
}

// WithAdmin is [WithPassword] for a user "admin", so that the test may restrict the default user.
// It is not for clusters.
func WithAdmin(password string) Option {
	return func(c *config) { c.user, c.password = "admin", password }
}

// WithArgs adds arguments for redis-server, such as "--maxmemory", "2mb". They override our own.
// Set a password by [WithPassword] instead: this package must know it to talk to the server.
func WithArgs(args ...string) Option {
	return func(c *config) { c.args = append(c.args, args...) }
}

// WithAOF makes the servers write an append-only file, in which RestartKeeping finds all writes
// that were answered. The file is never synced: with "appendfsync everysec", a server keeps
// answered writes in its memory while a sync is running, and a kill loses them.
func WithAOF() Option {
	return func(c *config) { c.persist = aof }
}

// WithRDB lets RestartKeeping start from the last snapshot. The test takes snapshots by SAVE; the
// servers never take one by themselves.
func WithRDB() Option {
	return func(c *config) { c.persist = rdb }
}

// WithUnixSocket makes each server listen on a unix socket too, see [Server.SocketURL]. Processes
// only.
func WithUnixSocket() Option {
	return func(c *config) { c.unix = true }
}

// WithClock gives each server its own wall clock, see [Server.StepClock]. The server's TIME and the
// expiry of its keys follow that clock. A restart does not reset it. For processes it needs Linux
// and a C compiler. Without them the test is skipped; with CI=true it fails. Containers cannot have
// it.
func WithClock() Option {
	return func(c *config) { c.clock = true }
}

// WithSentinel makes the servers Redis Sentinels. Each has its own configuration file and keeps it
// across a restart.
func WithSentinel() Option {
	return func(c *config) { c.sentinel = true }
}

// WithPeers puts the servers on a second network, on which they reach each other: see
// [PeerNetwork].
func WithPeers(n *PeerNetwork) Option {
	return func(c *config) { c.peers = n }
}

// serverArgs returns the arguments of every redis-server, followed by the provider's own and the
// test's.
func (c config) serverArgs(own ...string) []string {
	args := []string{"--save", "", "--appendonly", "no"}
	if c.persist == aof {
		args = []string{"--save", "", "--appendonly", "yes", "--appendfsync", "no"}
	}
	if c.user != "" {
		args = append(args, "--user", c.user, "on", ">"+c.password, "~*", "+@all")
	} else if c.password != "" {
		args = append(args, "--requirepass", c.password)
	}
	args = append(append(args, own...), c.args...)
	if c.sentinel {
		args = append(args, "--sentinel")
	}
	return args
}

// unmet returns an error that names the first option that this kind of server cannot have, or nil.
func (c config) unmet(p Provider) error {
	var what string
	switch {
	case c.unix && p != Processes:
		what = "a unix socket (WithUnixSocket)"
	case c.clock && p == Containers:
		what = "clocks of their own (WithClock)"
	default:
		return nil
	}
	return fmt.Errorf("%s cannot have %s; set %s to a kind that can", p, what, providerEnv)
}
