package cli

import (
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// CheckSplitList refuses a --nodes list that the shell has split at its blanks, as in run --nodes
// A, B, C KEY. The command would lock B, C and KEY on A alone.
//
// A key may well be an address, and a list may end with a comma, so it takes both a stray comma and
// what looks like more of the list. The nodes themselves refuse other lists that are too short. The
// error quotes nothing, because a URL may have a password.
func (s *NodeFlags) CheckSplitList(keys []string) error {
	if len(s.list) == 0 || len(keys) < 2 {
		return nil
	}
	open := slices.ContainsFunc(s.list, endsOpen)
	for _, key := range keys {
		follows := open || strings.IndexAny(key, ",;") == 0
		if follows && (endsOpen(key) || slices.ContainsFunc(split(key), s.resemblesNode)) {
			return Usagef("--nodes ends at a blank, so further nodes would be locked as keys: write it without blanks or a final comma, as in --nodes A,B,C")
		}
	}
	return nil
}

func endsOpen(list string) bool { return strings.TrimRight(list, ",;") != list }

func split(s string) []string {
	return strings.FieldsFunc(s, func(r rune) bool { return strings.ContainsRune(",; \t\r\n", r) })
}

// lowestUserPort is the first port that needs no privileges. A smaller number is more likely a key.
const lowestUserPort = 1024

// resemblesNode returns whether text is a Redis URL, an IP address or a lone port, or has the host
// or the port of one of the nodes.
func (s *NodeFlags) resemblesNode(text string) bool {
	if port, err := strconv.ParseUint(text, 10, 16); err == nil && port >= lowestUserPort {
		return true
	}
	u := parseAddress(text)
	if strings.HasPrefix(u.Scheme, "redis") || strings.HasPrefix(u.Scheme, "valkey") || u.Scheme == "unix" || net.ParseIP(u.Hostname()) != nil {
		return true
	}
	return u.Port() != "" && slices.ContainsFunc(split(strings.Join(s.list, ",")), func(node string) bool {
		n := parseAddress(node)
		return n.Port() == u.Port() || n.Hostname() == u.Hostname()
	})
}

// parseAddress reads a URL or host:port. The result is empty if text is neither.
func parseAddress(text string) *url.URL {
	if !strings.Contains(text, "://") {
		text = "//" + text
	}
	if u, err := url.Parse(text); err == nil {
		return u
	}
	return &url.URL{}
}
