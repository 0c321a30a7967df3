package run

import (
	"context"
	"errors"
	"strings"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/token"
)

// abandon gives up a job that was never started because of err, and closes the pool. lock may be
// nil. A hold that stays would have the job run on no host. That of --once is stored already, so
// the returned error says how to end it.
func (r *runner) abandon(pool *redlock.Pool, lock *redlock.Lock, err error) error {
	if lock != nil && r.minHold > r.ttl {
		// Close would store the --min-hold, so the lock is left to expire after its TTL, as if
		// redlock had crashed.
		return err
	}
	if lock != nil {
		_ = lock.Unlock(context.Background()) // Close reports a release that has failed
	}
	unreleased := pool.Close()
	var exit *cli.ExitError
	switch {
	case !errors.As(err, &exit), !r.onceGiven:
	case lock != nil:
		return cli.Exitf(exit.Code, "%v; the job has not run, but the minimum hold of --once keeps all hosts out for %v. To end it, with the same nodes: %s",
			exit, r.once, r.releaseCommand(token.ID(lock.Token()), lock.Resources()))
	case unreleased != nil && exit.Code != r.heldExit:
		return cli.Exitf(exit.Code, "%v; the job has not run here, but nodes may have stored the minimum hold of --once: if redlock inspect names this process, "+
			"use redlock release", exit)
	}
	return err
}

// releaseCommand returns the shell command that ends the hold of a lock.
func (r *runner) releaseCommand(id string, keys []string) string {
	command := "redlock release --id " + id
	if r.prefix != cli.DefaultPrefix {
		command += " --prefix " + shellQuote(r.prefix)
	}
	var all []string
	for _, key := range keys {
		all = append(all, command+" -- "+shellQuote(key))
	}
	return strings.Join(all, "; ")
}

func shellQuote(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }
