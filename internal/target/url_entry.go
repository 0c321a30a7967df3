package target

import (
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"unicode"

	"github.com/redlock/redlock/internal/lazy"
	"github.com/redlock/redlock/internal/reason"
)

// This file says what an entry of a list of nodes may look like: it is one URL, or has a port. Any
// other text may be a password, in a spelling that nobody has foreseen. So it is refused, and no
// part of it is dialled or shown.

// Each form names the scheme for TLS, or following it could send a password in clear text.
const (
	serverForm   = "write host:port or redis://:password@host:port/db, with rediss:// for TLS"
	socketForm   = "for a socket, write unix://:password@/path/to/redis.sock?db=0"
	clusterForm  = "for a cluster, write rediss+cluster://:password@host:port?addr=host2:port, or redis+cluster:// without TLS"
	sentinelForm = "for Sentinels, write rediss+sentinel://host:26379/0?addr=host2:26379&master_name=NAME&password=PASSWORD, " +
		"or redis+sentinel:// without TLS"
)

const (
	errEmpty   = reason.Text("it is empty: " + serverForm)
	errNoNode  = reason.Text("it has neither a scheme nor a port: " + serverForm)
	errSeveral = reason.Text("it has a comma, a semicolon or a blank, like several nodes in one string: " + serverForm +
		", for each node in an entry of its own, and percent-encode passwords")
	errSeveralInGroup = reason.Text("its URL has a comma, a semicolon or a blank: join parameters with &, give each further address " +
		"as addr=host:port, and percent-encode passwords")
	errSetting = reason.Text("its user, path or master_name includes a parameter, perhaps a password: " +
		"begin the parameters with ?, and join them with &")
	errNoHost = reason.Text("it has no host (is a variable unset?): for this machine, write localhost")
	errHost   = reason.Text("its host is no host name or IP address: write one host and one port, as in host:6379 or [::1]:6379")
	errPort   = reason.Text("its port is not between 1 and 65535")
)

var (
	hasScheme = lazy.Regexp(`^[A-Za-z][A-Za-z0-9+.-]*:[/?]`)
	// hasPort matches host:port, with the login, the database and the query that a URL may have.
	hasPort = lazy.Regexp(`^([\w.%-]*(:[^/?,;]*)?@)?[^/?@]*:\d+([/?].*)?$`)
	// encodedLogin matches the beginning of a URL whose login is encoded as net/url does it, which
	// leaves commas and semicolons as they are.
	encodedLogin = lazy.Regexp(`^[\w+]+://[^/?:@]*:[^/?:@\s]*@([^@]*$|[^/?@]*[/?])`)
	// parameter matches within a name that has swallowed one.
	parameter = lazy.Regexp(`[?&]\w+=`)
)

// HasScheme returns whether an entry is a URL, and not host:port.
func HasScheme(entry string) bool { return hasScheme().MatchString(entry) }

// IsEntry returns whether text is a URL or has a port. ParseURL may still refuse it.
func IsEntry(text string) bool { return HasScheme(text) || hasPort().MatchString(text) }

// WithScheme puts redis:// before an entry that has no scheme.
func WithScheme(entry string) string {
	if HasScheme(entry) {
		return entry
	}
	return "redis://" + entry
}

// checkEntry returns an error unless text has the form of one node.
func checkEntry(text string) error {
	separates := func(r rune) bool { return r == ',' || r == ';' || unicode.IsSpace(r) }
	isList := strings.ContainsFunc(encodedLogin().ReplaceAllString(text, "$1"), separates)
	switch {
	case text == "":
		return errEmpty
	case isList && IsGroup(text):
		return errSeveralInGroup
	case isList:
		return errSeveral
	case strings.HasPrefix(text, "/"):
		return reason.Text(socketForm)
	case !IsEntry(text):
		return errNoNode
	}
	return nil
}

// checkHost returns an error unless a URL has a host name or an IP address. Its port is optional.
func checkHost(u *url.URL) error {
	const longestName = 254 // that DNS allows
	host := u.Hostname()
	_, notIP := netip.ParseAddr(host)
	port, notPort := strconv.ParseUint(u.Port(), 10, 16)
	switch isIPv6 := notIP == nil && strings.HasPrefix(u.Host, "["); {
	case host == "":
		return errNoHost
	case len(host) > longestName, !isIPv6 && !isHostName(host):
		return errHost
	case u.Port() != "" && (notPort != nil || port == 0):
		return errPort
	}
	return nil
}

// isHostName allows more than DNS does, for the sake of containers' names and hosts files.
func isHostName(host string) bool {
	isOther := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsNumber(r) && !strings.ContainsRune("_.-", r)
	}
	return strings.IndexAny(host, ".-") != 0 && !strings.ContainsFunc(host, isOther)
}
