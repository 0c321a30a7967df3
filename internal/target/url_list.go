package target

import (
	"fmt"
	"slices"
	"strings"

	"github.com/redlock/redlock/internal/reason"
)

// MaxNodes is the length of the longest list. A longer one is some other data, and would only use
// up the process's connections.
const MaxNodes = 1000

// ErrTooMany is the error for a list that is longer than MaxNodes.
var ErrTooMany = reason.Format("too many nodes: give at most %d; three or five are usual", MaxNodes)

// ParseURLs reads a list with one node in each entry. Errors name the entry, as "node 2 of 3". An
// empty list is no error here.
func ParseURLs(entries []string) ([]URL, error) {
	return ParseNamedURLs(entries, func(i int) string { return fmt.Sprintf("node %d of %d", i+1, len(entries)) })
}

// ParseNamedURLs is ParseURLs with the caller's names for the entries.
func ParseNamedURLs(entries []string, name func(i int) string) (nodes []URL, _ error) {
	if len(entries) > MaxNodes {
		return nil, ErrTooMany
	}
	first, afterTLS := map[identity]int{}, false
	for i, entry := range entries {
		n, err := ParseURL(entry)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name(i), err)
		}
		// Some clients let further hosts inherit from a URL, and a program may have split such a list.
		if afterTLS && !HasScheme(strings.TrimSpace(entry)) {
			return nil, reason.Format("%s has no scheme, so it would lack the TLS of the URL before it: write rediss:// before it, or redis:// for no TLS", name(i))
		}
		afterTLS = afterTLS || n.TLS() != nil
		for _, id := range n.identities() {
			switch j, seen := first[id]; {
			case !seen:
				first[id] = i
			case j == i:
			case n.Cluster != nil:
				return nil, reason.Format("%s is the same cluster as %s: list it once, and add votes=3 to its URL for three votes", name(i), name(j))
			case n.Sentinel != nil:
				return nil, reason.Format("%s is the same master as %s: list it once, with its other Sentinels as addr=host:port", name(i), name(j))
			default:
				return nil, reason.Format("%s has the same address as %s: a server votes once, so give each node a server of its own", name(i), name(j))
			}
		}
		nodes = append(nodes, n)
	}
	return nodes, nil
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
