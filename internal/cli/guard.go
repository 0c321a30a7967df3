package cli

import (
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/voters"
)

// GuardOption returns the option for --guard. Unless the flag was given, the pool refuses nodes whose clients have no restart guard.
func GuardOption(guard time.Duration, given bool) redlock.Option {
	if given {
		return redlock.WithRestartGuard(guard)
	}
	return assumedGuard{Option: redlock.WithRestartGuard(guard)}
}

type assumedGuard struct {
	redlock.Option
	voters.Assumption
}
