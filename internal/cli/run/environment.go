package run

import (
	"context"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
)

const (
	// maxOuter bounds the number of IDs in cli.EnvOuter: a job may start its successor again and again, and each would add one.
	maxOuter = 16

	outerTimeout = 2 * time.Second
)

// outerLocks returns the IDs of the locks under which a command runs, if it gets this one more.
func outerLocks(id string) string {
	all := append([]string{id}, strings.Split(os.Getenv(cli.EnvOuter), "\n")...)
	return strings.TrimSpace(strings.Join(all[:min(len(all), maxOuter)], "\n"))
}

// checkOuter returns an error if a redlock run around this one holds one of the keys. That one waits for us, so we would wait for ever. The
// environment alone proves nothing: a daemon may have it for long after the lock has ended. So the nodes must still name the lock.
func checkOuter(pool *redlock.Pool, keys []string) error {
	ids := strings.Split(os.Getenv(cli.EnvOuter), "\n")
	if ids[0] == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), outerTimeout)
	defer cancel()
	for _, key := range keys {
		h, err := pool.Inspect(ctx, key)
		if err != nil {
			return nil // the wait for the lock says what is wrong
		}
		if slices.ContainsFunc(h.Holders, func(who *redlock.Holder) bool { return slices.Contains(ids, who.ID) }) {
			return cli.Usagef("the redlock run around this one already holds %q and waits for it to end: leave out the inner run, or give it another key", key)
		}
	}
	return nil
}
