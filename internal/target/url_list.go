package target

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/redlock/redlock/internal/reason"
)

// MaxNodes is the length of the longest list. A longer one is some other data, and would only use
// up the process's connections.
const MaxNodes = 1000

// ErrTooMany refuses a list of more than MaxNodes.
var ErrTooMany = reason.Format("too many nodes: give at most %d; three or five are usual", MaxNodes)

// nodeInLogin matches a:1;u:p@b:2 and u:p@a;u:p@b. Either is also one URL with a ; in its password,
// and cutting that would show a part of the password as an address.
var nodeInLogin = regexp.MustCompile(`^[^/]*//([\w.-]+[,;]|([^/?]*@)?[\w.-]+(:\d+)?[,;][^/?]*:)[^/?]*@`)

const errNodeInLogin = reason.Text("a login seems to include another node, so the list may be a node short: begin each with redis://; " +
	"in a password write ; as %3B and , as %2C")

// CheckLogin returns an error if an entry may be two nodes, the first within the second's login.
func CheckLogin(entry string) error {
	if nodeInLogin.MatchString(WithScheme(entry)) {
		return errNodeInLogin
	}
	return nil
}

// ParseURLs reads a list with one node in each entry. Errors and warnings name the entry, as "node
// 2 of 3".
//
// The caller must show the warnings. They are about a server without a host, with an impossible
// address or query, with another node in its credentials, or listed twice. These are mistakes, but
// such a list can lock, and refusing it would stop a service at its next upgrade. It is safe: a
// server that is listed twice gets one vote, and an impossible address is never dialled. An empty
// list is no error here.
func ParseURLs(entries []string) (nodes []URL, warnings []error, err error) {
	return ParseNamedURLs(entries, func(i int) string { return fmt.Sprintf("node %d of %d", i+1, len(entries)) })
}

// ParseNamedURLs is ParseURLs with the caller's names for the entries.
func ParseNamedURLs(entries []string, name func(i int) string) (nodes []URL, warnings []error, err error) {
	if len(entries) > MaxNodes {
		return nil, nil, ErrTooMany
	}
	first := map[identity]int{}
	for i, entry := range entries {
		n, err := parseEntry(entry, len(entries) == 1)
		if err != nil {
			return nil, nil, fmt.Errorf("%s: %w", name(i), KeepTLS(err, entry))
		}
		identities := n.identities()
		for _, doubt := range []error{cmp.Or(n.dropImpossibleAddrs(i), n.doubt), CheckLogin(entry)} {
			if doubt != nil {
				warnings = append(warnings, fmt.Errorf("%s: %w", name(i), KeepTLS(doubt, entry)))
			}
		}
		for _, id := range identities {
			switch j, seen := first[id]; {
			case !seen:
				first[id] = i
			case j == i:
			case n.Cluster != nil:
				return nil, nil, reason.Format("%s is the same cluster as %s: list it once, and add votes=3 to its URL for three votes", name(i), name(j))
			case n.Sentinel != nil:
				return nil, nil, reason.Format("%s is the same master as %s: list it once, with its other Sentinels as addr=host:port", name(i), name(j))
			default:
				warnings = append(warnings, reason.Format("%s has the same address as %s: a server votes once, so the list is a node short", name(i), name(j)))
			}
		}
		nodes = append(nodes, n)
	}
	return nodes, warnings, nil
}

const errSeveral = reason.Text("it has several nodes in one string: split it, and give each node as an entry of its own")

var (
	secondURL     = regexp.MustCompile(`(?i)\S[,;\s]+["']?(unix|(redis|valkey)s?(\+\w+)?):/`)
	secondAddress = regexp.MustCompile(`:\d+(/\d*)?["']?[,;\s]+["']?[\w.:\[\]-]+:\d+[^@]*$`)
	secondLogin   = regexp.MustCompile(`[,;\s][^/]*:.*@`)
)

// parseEntry is ParseURL for an entry that may be a whole list, which its writer has not split.
func parseEntry(entry string, isOnly bool) (URL, error) {
	entry = strings.TrimSpace(entry)
	n, err := ParseURL(entry)
	if foreign := checkWords(entry, err == nil); foreign != nil {
		return URL{}, foreign
	}
	switch hasURL := secondURL.MatchString(entry); {
	case err != nil && (hasURL || secondAddress.MatchString(entry) && !IsGroup(entry)):
		return URL{}, errSeveral
	case err == nil && isOnly && n.Server != nil && n.Server.Network != "unix" && strings.ContainsAny(n.Server.Addr, ",;"):
		return URL{}, errSeveral
	case err == nil && secondLogin.MatchString(n.shownName()): // messages would show the password
		return URL{}, errSeveral
	case err == nil && !hasURL && trailingSetting.MatchString(n.shownName()):
		return URL{}, errSetting
	case err != nil || !hasURL:
		return n, err
	}

	// The other URLs have become part of a path or a parameter. If that names the node, it can
	// never vote, and messages would show their passwords.
	name := n.shownName()
	if strings.Contains(name, ":/") && (isOnly || strings.Contains(name, "@")) {
		return URL{}, errSeveral
	}
	n.doubt = errSeveral
	return n, nil
}

// checkWords is CheckForeign for an entry that may have blanks. If the entry parses, they belong to
// a path or a query.
func checkWords(entry string, parses bool) (err error) {
	if parses {
		return CheckForeign(entry)
	}
	for _, word := range strings.Fields(entry) {
		err = cmp.Or(err, CheckForeign(word))
	}
	return err
}

// shownName returns the part of the URL by which messages name the node.
func (n URL) shownName() string {
	if n.Sentinel != nil {
		return n.Sentinel.MasterName
	}
	return n.Addrs()[0]
}

// identity is equal for two entries only if they mean the same node.
type identity struct {
	addr    string
	cluster bool
	master  string // of Sentinels
}

func (n URL) identities() (all []identity) {
	for _, addr := range n.Addrs() {
		id := identity{addr: addr, cluster: n.Cluster != nil}
		if !strings.HasPrefix(addr, "/") {
			id.addr = strings.ToLower(addr)
		}
		if n.Sentinel != nil {
			id.master = n.Sentinel.MasterName
		}
		all = append(all, id)
	}
	return all
}

// Is returns whether two entries mean the same node, whatever their credentials.
func (n URL) Is(other URL) bool {
	theirs := other.identities()
	return slices.ContainsFunc(n.identities(), func(id identity) bool { return slices.Contains(theirs, id) })
}
