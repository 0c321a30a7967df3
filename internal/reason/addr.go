package reason

import (
	"regexp"
	"strconv"
)

var urlWithSecret = regexp.MustCompile(`://.*[@?]|^:.*@`)

// IsURL returns whether a client has been given a URL, which may have a password, as an address.
func IsURL(addr string) bool { return urlWithSecret.MatchString(addr) }

// InvalidAddr takes the place of a node's address i, counted from 0, if that must not be shown.
func InvalidAddr(i int) string { return "invalid-address-" + strconv.Itoa(i+1) }

// WithoutURLs returns a copy of a client's addresses in which InvalidAddr replaces each URL.
func WithoutURLs(addrs []string) (shown []string) {
	for i, addr := range addrs {
		if IsURL(addr) {
			addr = InvalidAddr(i)
		}
		shown = append(shown, addr)
	}
	return shown
}
