package reason

import (
	"strconv"
	"strings"
)

// MayHavePassword returns whether a client's address has a login, a query or a setting, as a URL or
// a connection string does. No host:port has these characters, but the path of a socket may.
func MayHavePassword(addr string) bool {
	return strings.ContainsAny(addr, "@?=") && !strings.HasPrefix(addr, "/")
}

// InvalidAddr takes the place of a node's address i, counted from 0, if that must not be shown.
func InvalidAddr(i int) string { return "invalid-address-" + strconv.Itoa(i+1) }

// SafeAddrs returns a copy of a client's addresses in which InvalidAddr replaces each that may have
// a password.
func SafeAddrs(addrs []string) (safe []string) {
	for i, addr := range addrs {
		if MayHavePassword(addr) {
			addr = InvalidAddr(i)
		}
		safe = append(safe, addr)
	}
	return safe
}
