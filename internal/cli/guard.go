package cli

import (
	"cmp"
	"os"
	"strconv"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/hook"
	"github.com/spf13/pflag"
)

// EnvBestEffort is the environment variable with the default of --best-effort.
const EnvBestEffort = "REDLOCK_BEST_EFFORT"

const flagBestEffort, flagGuard = "best-effort", "guard"

// RegisterBestEffort adds --best-effort to f.
func RegisterBestEffort(f *pflag.FlagSet) {
	f.Bool(flagBestEffort, false, "no restart guard: a restart, failover or eviction can give a lock two owners (default: "+EnvBestEffort+")")
}

// ApplyBestEffort returns whether the parsed flags, or else the environment, ask for best effort.
// If so, it gives f a --guard of 0. Another --guard does not override the environment, because it
// would shut out the clients that the variable describes.
func ApplyBestEffort(f *pflag.FlagSet) (bool, error) {
	on, err := f.GetBool(flagBestEffort)
	source, otherwise := "--best-effort", "leave out --best-effort"
	if text := os.Getenv(EnvBestEffort); text != "" && !f.Changed(flagBestEffort) {
		source, otherwise = EnvBestEffort, "give --best-effort=false"
		if on, err = strconv.ParseBool(text); err != nil {
			return false, Usagef("%s must be 1, true, 0 or false", EnvBestEffort)
		}
	}
	if !on || f.Lookup(flagGuard) == nil {
		return on, err
	}
	if guard, _ := f.GetDuration(flagGuard); f.Changed(flagGuard) && guard != 0 {
		return false, Usagef("%s and --guard exclude each other: leave out --guard. Only if the nodes' other clients have a guard, %s", source, otherwise)
	}
	return true, f.Set(flagGuard, "0")
}

// GuardOption returns the option for --guard. Unless the flag was given, the pool refuses nodes
// whose clients have no restart guard.
func GuardOption(guard time.Duration, given bool) redlock.Option {
	if given {
		return redlock.WithRestartGuard(guard)
	}
	return hook.Library.AssumeGuard(guard)
}

// MayBeHold returns whether a writer's keys last longer than a TTL, which the guard limits. Nothing
// tells whether its work has ended: --once stores the whole hold before the job, and token.DoneKey
// with it.
func MayBeHold(who *redlock.Holder, guard time.Duration) bool {
	return !who.Since.IsZero() && !who.Reads && !who.Revoked && who.Left > cmp.Or(guard, DefaultTTL)
}
