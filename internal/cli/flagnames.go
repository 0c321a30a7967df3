package cli

import (
	"regexp"
	"strings"

	"github.com/redlock/redlock/internal/voters"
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

// option matches a quoted text, or an option with its argument and with the flag that a message may
// give beside it.
var option = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\b(With[A-Z]\w+)(?:\(([^()]*)\))?(?: \(--[^()]*\))?`)

// goOnly removes from the library's messages what only a Go program has.
var goOnly = strings.NewReplacer("WithClusterVotes, or ", "", "WithLease or ", "", "WithQuorum: AtLeast(", "WithQuorum(", ", or into the client's options", "",
	", or in the client's options", "", ", or a client from redlock.NewFailoverClient", "", " or a ClusterClient", "", ", or a plain client", "",
	", also of the pool's options", "", "leave the option out", "leave the flag out", " or a TLSConfig", "", " and no TLSConfig", "",
	", or set TLSConfig.RootCAs", "", ", or set TLSConfig.Certificates", "", ", or set TLSConfig.ServerName", "",
	voters.ClockStopsAdvice, "")

// NameFlags rewrites a message of the library for the command's user: WithRestartGuard(0) becomes
// --guard 0. Keys and labels are in quotes, and stay as they are.
func NameFlags(text string) string {
	return option.ReplaceAllStringFunc(goOnly.Replace(text), func(found string) string {
		parts := option.FindStringSubmatch(found)
		flag, known := flagOf[parts[1]]
		switch {
		case !known:
			return found
		case parts[2] == "" || strings.HasSuffix(flag, "="):
			return flag + parts[2]
		}
		return flag + " " + parts[2]
	})
}
