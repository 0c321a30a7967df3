package reason

import (
	"strconv"
	"strings"

	"github.com/redlock/redlock/internal/lazy"
)

// urlWithPassword matches the usual ways to write a server with its password.
var urlWithPassword = lazy.Regexp(`://[^/]*:[^/]*@|^(redis|valkey)s?://.*@|^:.*@|password=`)

// MayHavePassword returns whether a client's address has a login, a query or a setting, as a URL or
// a connection string does. To a user's dialer an address may mean anything, so there only the
// usual spellings of a password count.
func MayHavePassword(addr string, hasUsersDialer bool) bool {
	if hasUsersDialer {
		return urlWithPassword().MatchString(addr)
	}
	return strings.ContainsAny(addr, "@?=")
}

// InvalidAddr takes the place of a node's address i, counted from 0, if that must not be shown.
func InvalidAddr(i int) string { return "invalid-address-" + strconv.Itoa(i+1) }

// SafeAddrs returns a copy of a client's addresses in which InvalidAddr replaces each that may have
// a password.
func SafeAddrs(addrs []string, hasUsersDialer bool) (safe []string) {
	for i, addr := range addrs {
		if MayHavePassword(addr, hasUsersDialer) {
			addr = InvalidAddr(i)
		}
		safe = append(safe, addr)
	}
	return safe
}
