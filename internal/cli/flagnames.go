package cli

import (
	"strings"

	"github.com/redlock/redlock/internal/lazy"
	"github.com/redlock/redlock/internal/reason"
)

// flagOf has what the command's user writes for an option of the library.
var flagOf = map[string]string{
	"WithTTL":             "--ttl",
	"WithMaxHold":         "--max-hold",
	"WithMinHold":         "--min-hold",
	"WithOnce":            "--once",
	"WithPermits":         "--permits",
	"WithGrace":           "--grace",
	"WithLabel":           "--label",
	"WithQuorum":          "--quorum",
	"WithRestartGuard":    "--guard",
	"WithBestEffort":      "--best-effort",
	"WithFailover":        "--failover",
	"WithEvictionAllowed": "--eviction-allowed",
	"WithKeyPrefix":       "--prefix",
	"WithNodeTimeout":     "--node-timeout",
	"WithClusterVotes":    "?votes=",
}

// option matches a quoted text, an aside for Go programs, or an option with its argument.
var option = lazy.Regexp(`"(?:[^"\\]|\\.)*"|( ` + reason.AsideForGo + `)|\b(With[A-Z]\w+)(?:\(([^()]*)\))?`)

// NameFlags adapts a message of the library for the command's user. It goes by syntax, not by
// wording: WithRestartGuard(0) becomes --guard 0, and an aside for Go programs is left out. Keys and
// labels are in quotes, and stay as they are.
func NameFlags(text string) string {
	return option().ReplaceAllStringFunc(text, func(found string) string {
		parts := option().FindStringSubmatch(found)
		aside, name, argument := parts[1], parts[2], parts[3]
		switch flag, known := flagOf[name]; {
		case aside != "":
			return ""
		case !known:
			return found
		case argument == "" || strings.HasSuffix(flag, "="):
			return flag + argument
		default:
			return flag + " " + argument
		}
	})
}
