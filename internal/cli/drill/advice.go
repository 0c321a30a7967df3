package drill

import (
	"fmt"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/lazy"
	"github.com/spf13/pflag"
)

// advice returns what the user has to run if the drill ends now, so that idle services have their
// votes; "" if nothing.
func (o *drillOptions) advice() string {
	const why = "idle services may get no lock at their next call: "
	switch v := o.pace.services; {
	case v == nil, !o.pace.recovering:
		return ""
	case v.kind == bestEffortServices, v.agreed.Legacy: // redlock ready would shut these out
		return ""
	case v.kind == unknownServices:
		return why + "if yours have a restart guard, run redlock ready --wait " + readyWait(v) + " with their nodes and settings"
	default:
		return why + "once all servers are up, run " + readyCommand(o.flags, v)
	}
}

// readyCommand returns the command line of redlock ready for guarded services. It repeats the
// drill's flags, of which none may have a password.
func readyCommand(given *pflag.FlagSet, v *services) string {
	words := []string{"redlock", "ready", "--wait", readyWait(v)}
	add := func(flag string, value any) { words = append(words, "--"+flag, shellWord(fmt.Sprint(value))) }
	lists, _ := given.GetStringArray("nodes")
	for _, list := range lists {
		add("nodes", list)
	}
	for _, flag := range []string{"nodes-file", "cacert", "cert", "key", "prefix"} {
		if given.Changed(flag) {
			add(flag, given.Lookup(flag).Value)
		}
	}
	if v.agreed.Guard != cli.DefaultGuard {
		add("guard", v.agreed.Guard)
	}
	if v.agreed.Failover != cli.DefaultFailover {
		add("failover", v.agreed.Failover)
	}
	if v.agreed.Need != majorityOf(v.agreed.Nodes) {
		add("quorum", v.agreed.Need)
	}
	return strings.Join(words, " ")
}

// readyWait returns the manual's value of --wait, unless the services need longer.
func readyWait(v *services) string {
	if v.patience() > 2*time.Minute {
		return v.patience().String()
	}
	return "2m"
}

var plainWord = lazy.Regexp(`^[\w./:,-]+$`)

// shellWord returns text as one word of a shell.
func shellWord(text string) string {
	if plainWord().MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
