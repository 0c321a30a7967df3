package servers

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
)

// Provider is a kind of server.
type Provider string

// The kinds of server, by their names in REDLOCK_TEST_PROVIDER. If that is not set, Start uses
// processes if there is a redis-server binary (in PATH, or REDLOCK_REDIS_SERVER). Otherwise it uses
// containers if a Docker engine answers, and otherwise it fails the test.
const (
	Processes  Provider = "processes"
	Containers Provider = "containers"
)

const providerEnv = "REDLOCK_TEST_PROVIDER"

// kind tells how to find and start the servers of one provider.
type kind struct {
	provider Provider
	// missing returns nil if the provider is available, and otherwise an error that says what to
	// install.
	missing func() error
	// start starts n servers. If it also returns an error, the servers that need closing are in the
	// result, and nil for the others.
	start func(t testing.TB, n int, cfg config) ([]node, error)
	// hint follows the error message if the servers were started but do not answer.
	hint string
}

// kinds returns the providers in order of preference.
func kinds() []kind {
	return []kind{
		{Processes, processesMissing, startProcesses, ""},
		{Containers, containersMissing, startContainers, " (set TESTCONTAINERS_HOST_OVERRIDE to the host where the " +
			"engine publishes ports, for example 127.0.0.1)"},
	}
}

// Providers returns the kinds of server that are available here. The first is the one that Start
// chooses by itself. If REDLOCK_TEST_PROVIDER forces a kind, Providers returns only that one. It
// returns containers only if their image is already here, or if there is no redis-server: tests
// download an image only if they need it.
//
//	for _, p := range servers.Providers(t) {
//		t.Run(string(p), func(t *testing.T) { set := servers.Start(t, 5, servers.WithProvider(p)) ... })
//	}
func Providers(t testing.TB) []Provider {
	t.Helper()
	p := Preferred(t)
	if p == Processes && os.Getenv(providerEnv) == "" && imageIsLocal() {
		return []Provider{Processes, Containers}
	}
	return []Provider{p}
}

// Preferred returns the kind that Start chooses by itself. It fails the test if there is none.
func Preferred(t testing.TB) Provider {
	t.Helper()
	k, err := choose(config{})
	if err != nil {
		t.Fatalf("servers: %v", err)
	}
	return k.provider
}

// ShortInCI reports whether this is go test -short with CI=true. A few tests then run on containers
// instead of processes, and fail if there are none.
func ShortInCI() bool { return testing.Short() && os.Getenv("CI") == "true" }

// NeedsProcesses returns [Processes], or skips the test if they are not among its providers.
func NeedsProcesses(t testing.TB) Provider {
	t.Helper()
	if Preferred(t) != Processes {
		t.Skip("needs redis-server processes")
	}
	return Processes
}

// choose returns the kind that the test or the environment asks for, and otherwise the first one
// available.
func choose(cfg config) (kind, error) {
	wanted := cfg.provider
	if wanted == "" {
		wanted = Provider(os.Getenv(providerEnv))
	}
	if wanted != "" {
		k, err := find(wanted)
		if err != nil {
			return kind{}, err
		}
		if err := k.missing(); err != nil {
			return kind{}, err
		}
		return k, cfg.unmet(k.provider)
	}
	k, err := firstAvailable(kinds())
	if err != nil {
		return kind{}, err
	}
	return k, cfg.unmet(k.provider)
}

func firstAvailable(all []kind) (kind, error) {
	for _, k := range all {
		if k.missing() == nil {
			return k, nil
		}
	}
	return kind{}, errors.New("this test needs real servers: install redis-server " +
		"(apt-get install redis-server, brew install redis), or install and start Docker")
}

func find(p Provider) (kind, error) {
	all := kinds()
	i := slices.IndexFunc(all, func(k kind) bool { return k.provider == p })
	if i < 0 {
		return kind{}, fmt.Errorf("%s is %q; it must be containers or processes", providerEnv, p)
	}
	return all[i], nil
}
