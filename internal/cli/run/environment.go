package run

import (
	"context"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/hook"
	"github.com/redlock/redlock/internal/token"
)

// The command's environment variables about its lock.
const (
	envKeys     = "REDLOCK_KEYS"     // the keys, sorted, one a line
	envToken    = "REDLOCK_TOKEN"    // what the nodes store for this acquisition
	envFence    = "REDLOCK_FENCE"    // rises with every owner; a store can refuse a lower one
	envPermit   = "REDLOCK_PERMIT"   // with --permits N: from 0 to N-1
	envDeadline = "REDLOCK_DEADLINE" // when the lock ends if it is not renewed after the start
)

// environment returns the command's environment: ours without the nodes' URLs, which may have
// passwords, and with the lock's variables.
func environment(ours []string, lock *redlock.Lock) []string {
	set := map[string]string{
		envKeys:      strings.Join(lock.Resources(), "\n"),
		envToken:     lock.Token(),
		envFence:     strconv.FormatUint(lock.Fence(), 10),
		envDeadline:  lock.ValidUntil().UTC().Format(time.RFC3339Nano),
		cli.EnvOuter: outerLocks(token.ID(lock.Token())),
	}
	var env []string
	for _, entry := range ours {
		name, _, _ := strings.Cut(entry, "=")
		if _, replaced := set[name]; !replaced && name != cli.EnvNodes && name != envPermit {
			env = append(env, entry)
		}
	}
	for _, name := range []string{envKeys, envToken, envFence, envDeadline, cli.EnvOuter} {
		env = append(env, name+"="+set[name])
	}
	if lock.Permits() > 0 {
		env = append(env, envPermit+"="+strconv.Itoa(lock.Permit()))
	}
	return env
}

const (
	// maxOuter bounds the number of IDs in cli.EnvOuter: a job may start its successor again and
	// again, and each would add one.
	maxOuter = 16

	outerTimeout = 2 * time.Second
)

// outerLocks returns the IDs of the locks under which a command runs, if it gets this one more.
func outerLocks(id string) string {
	all := append([]string{id}, strings.Split(os.Getenv(cli.EnvOuter), "\n")...)
	return strings.TrimSpace(strings.Join(all[:min(len(all), maxOuter)], "\n"))
}

// checkOuter returns an error if a redlock run around this one holds one of the keys. That one
// waits for us, so we would wait for ever. The environment alone proves nothing: a daemon may have
// it for long after the lock has ended. So the nodes must still name the lock.
func checkOuter(pool *redlock.Pool, keys []string) error {
	ids := strings.Split(os.Getenv(cli.EnvOuter), "\n")
	if ids[0] == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), outerTimeout)
	defer cancel()
	inspect := pool.Inspect
	if len(keys) > 1 { // none is a semaphore
		inspect = func(ctx context.Context, key string) (*redlock.Holding, error) {
			return hook.Library.InspectPlain(ctx, pool, key)
		}
	}
	for _, key := range keys {
		h, err := inspect(ctx, key)
		if err != nil {
			return nil // the wait for the lock says what is wrong
		}
		if slices.ContainsFunc(h.Holders, func(who *redlock.Holder) bool { return slices.Contains(ids, who.ID) }) {
			return cli.Usagef("the redlock run around this one already holds %q and waits for it to end: leave out the inner run, or give it another key", key)
		}
	}
	return nil
}
