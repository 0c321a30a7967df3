package nodelist

import (
	"cmp"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/target"
)

// Other tools let the hosts of a list share a port or credentials, or its ports share a host. Here
// each entry stands alone. This file refuses the lists for which that makes a difference: a guess
// could lock on other servers than the writer's other clients do.

const (
	errNumber    = reason.Text("it has a number in place of a host: give each port its host, as in 127.0.0.1:7001,127.0.0.1:7002")
	errLonePort  = reason.Text("a port without a host may mean this machine, or the host before it: write each node as host:port")
	errColons    = reason.Text("an address has several colons, so its port is unclear: give each node one port, and write IPv6 as [::1]:6379")
	errLongHost  = reason.Text("an entry is too long for a host name: give only the nodes, each as host:port or a URL")
	errOnePort   = reason.Text("its one port may be meant for one host, or for all: write each node as host:port")
	errMultiHost = reason.Text("a URL has several hosts, and its TLS, password or database may be meant for one or for all: give each node a whole URL")
	errCutLogin  = reason.Text("a comma or a blank may end a node, or be part of a password: begin each node with redis://, or write them as %2C and %20")
)

const (
	defaultPort = "6379"
	longestAddr = len(":65535") + 254 // DNS allows no longer name
)

var (
	// numberAsHost matches 7002, and the short forms .2 and 2:6379. A resolver may know 0:6379, or
	// a container's ID that has only digits.
	numberAsHost = regexp.MustCompile(`^\.?(\d+(-\d+)?|[1-9]\d{0,4}:\d+)([/?][^@]*)?$`)
	lonePort     = regexp.MustCompile(`^:(\d+)([/?][^@]*)?$`)
	addrOfURL    = regexp.MustCompile(`^[^/]*//(?:[^/?]*@)?([^/?@]*)(?:[/?][^@]*)?$`)
	likelyPort   = regexp.MustCompile(`:\d{4,5}$`)
	hostAndPort  = regexp.MustCompile(`^([\w.-]+):(\d+)$`)
	bareHost     = regexp.MustCompile(`^[\w.-]+$`)

	// A separator may have cut a password if an entry has no more than the beginning of a login, or
	// a URL has no port, and a later entry has a login without a colon.
	loginBegins = regexp.MustCompile(`^([^/]*//[^/?:@]*)?:\d*$|^[^/]*//([^/?]*@)?[^/?:@]*$`)
	loginEnds   = regexp.MustCompile(`^[^/?:]*@`)

	// multiHost matches a URL as MongoDB's and Lettuce's clients take it. Its groups are the s of
	// TLS, the login, the database and the query.
	multiHost = regexp.MustCompile(`(?i)^["'\[]*(?:redis|valkey)(s?)://([^/?,]*:[^/?,]*@)?[\w.:\[\]-]+(?:,[\w.:\[\]-]+)+(?:/0*(\d*))?(\?[^,]*)?["'\],]*$`)
)

// checkWord looks at a word before it is cut into entries.
func checkWord(word string) error {
	if parts := multiHost.FindStringSubmatch(word); parts != nil && strings.Join(parts[1:], "") != "" {
		return errMultiHost
	}
	return target.CheckForeign(word)
}

// checkLine looks at the entries of one line. earlier are those of the lines before it.
func checkLine(entries []string, earlier []Entry) error {
	before := ""
	if len(earlier) > 0 {
		before = earlier[len(earlier)-1].Text
	}
	mayBeInLogin := false
	for _, entry := range entries {
		if mayBeInLogin && loginEnds.MatchString(entry) {
			return errCutLogin
		}
		mayBeInLogin = loginBegins.MatchString(entry) || mayBeInLogin && !isAddress(entry)
		if err := checkEntry(entry, before); err != nil {
			return err
		}
		before = entry
	}
	if last := len(entries) - 1; last > 0 && (mayLendPort(entries[0], entries[1:]) || mayLendPort(entries[last], entries[:last])) {
		return errOnePort
	}
	return nil
}

// checkEntry looks at one entry. before is the entry before it, or empty.
func checkEntry(entry, before string) error {
	if numberAsHost.MatchString(entry) {
		return errNumber
	}
	if err := cmp.Or(target.CheckForeign(entry), target.CheckLogin(entry)); err != nil {
		return err
	}
	if port := lonePort.FindStringSubmatch(entry); port != nil && mayLendHost(before, port[1]) {
		return errLonePort
	}
	parts := addrOfURL.FindStringSubmatch(target.WithScheme(entry))
	switch {
	case parts == nil: // ParseURL says what is wrong
	case len(parts[1]) > longestAddr: // messages would show all of it
		return errLongHost
	case hasUnclearPort(parts[1]):
		return errColons
	}
	return nil
}

// hasUnclearPort returns whether an address has several colons outside brackets, unless it can only
// be an IPv6 address without a port.
func hasUnclearPort(addr string) bool {
	if strings.Count(addr, ":") < 2 || strings.HasPrefix(addr, "[") {
		return false
	}
	isIP := func(s string) bool { _, err := netip.ParseAddr(s); return err == nil }
	return !isIP(addr) || likelyPort.MatchString(addr) && isIP(likelyPort.ReplaceAllString(addr, ""))
}

// mayLendHost returns whether an entry names another machine, on which a further server could have
// this port.
func mayLendHost(entry, port string) bool {
	n, err := target.ParseURL(entry)
	if err != nil {
		return false
	}
	host, itsPort, err := net.SplitHostPort(n.Addrs()[0])
	return err == nil && !isThisMachine(host) && itsPort != port
}

// mayLendPort returns whether the others are mere hosts, each of which could have a server on the
// entry's port.
func mayLendPort(entry string, others []string) bool {
	parts := hostAndPort.FindStringSubmatch(entry)
	return parts != nil && parts[2] != defaultPort && !slices.ContainsFunc(others, func(other string) bool {
		return !bareHost.MatchString(other) || other == parts[1] || isThisMachine(other) && isThisMachine(parts[1])
	})
}

func isThisMachine(host string) bool {
	return host == "localhost" || host == "127.0.0.1" || host == "::1"
}
