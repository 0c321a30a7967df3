package target

import (
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/reason"
)

// URL is one entry of a list of nodes. Exactly one of its pointers is set.
type URL struct {
	Server   *redis.Options
	Sentinel *redis.FailoverOptions
	Cluster  *redis.ClusterOptions
	Votes    int // of a cluster; 0 if its URL does not say

	doubt error // what is probably a mistake, but leaves a list that can lock
}

// Addrs returns the address of a server, the seeds of a cluster, or the addresses of the Sentinels.
func (n URL) Addrs() []string {
	switch {
	case n.Cluster != nil:
		return n.Cluster.Addrs
	case n.Sentinel != nil:
		return n.Sentinel.SentinelAddrs
	}
	return []string{n.Server.Addr}
}

// Clone returns a node whose options may be set without changing those of n.
func (n URL) Clone() URL {
	n.Server, n.Sentinel, n.Cluster = clone(n.Server), clone(n.Sentinel), clone(n.Cluster)
	return n
}

func clone[T any](p *T) *T {
	if p == nil {
		return nil
	}
	v := *p
	return &v
}

const (
	errEmpty    = reason.Text("it is empty; write host:port or redis://host:port")
	errSyntax   = reason.Text("its URL does not parse: write redis://user:password@host:port/db, with one port and the password percent-encoded")
	errScheme   = reason.Text("its URL must start with redis://, unix://, redis+cluster:// or redis+sentinel://; write rediss for TLS")
	errFragment = reason.Text("its URL has a #; in a password write it as %23")
	errDatabase = reason.Text("its URL must end in a database number, as in redis://host:port/0")
)

var (
	hasScheme = regexp.MustCompile(`(?i)://|^(unix|rediss?):/`)
	schemes   = regexp.MustCompile(`^(?:redis|valkey)(s?)(?:\+(cluster|sentinel))?$`)
)

// ParseURL reads one node, with or without blanks around it:
//
//	host:port
//	redis://user:password@host:port/db
//	unix://user:password@/path?db=0
//	redis+cluster://user:password@host:port?addr=host2:port&votes=3
//	redis+sentinel://host:port/db?addr=host2:port&master_name=m&username=user&password=password
//
// In a scheme, rediss means TLS, and valkey and valkeys may replace redis and rediss. Other query
// parameters are those of go-redis; url_query.go says what becomes of other clients'. As in
// go-redis, a user and a password before the host of a Sentinel URL are those of the Sentinels.
func ParseURL(text string) (URL, error) {
	// 1. Make it a URL.
	if text = strings.TrimSpace(text); text == "" {
		return URL{}, errEmpty
	}
	u, err := url.Parse(WithScheme(text))
	if err != nil {
		return URL{}, errSyntax
	}
	scheme := schemes.FindStringSubmatch(u.Scheme)
	overTLS := scheme != nil && scheme[1] == "s"
	dropNeedless(u, overTLS)
	switch {
	case u.Scheme != "unix" && scheme == nil:
		return URL{}, errScheme
	case u.Fragment != "":
		return URL{}, errFragment
	case !IsGroup(text) && checkQuery(u) != nil && passwordInQuery.MatchString(u.RawQuery):
		return URL{}, errSyntax
	case u.Scheme == "unix":
		return parseSocket(u)
	case strings.Contains(u.Host, "="):
		return URL{}, errSetting
	case !HasScheme(text) && hasListSyntax(u.Hostname()):
		return URL{}, errHost
	}

	// 2. Let go-redis read it, under a scheme that it knows.
	u.Scheme = "redis" + scheme[1]
	if strings.HasSuffix(u.Host, "]") {
		// go-redis 9.21 would put an IPv6 address without a port into brackets twice.
		u.Host += ":6379"
	}
	if scheme[2] != "cluster" && !slices.Contains([]string{"", "0", "1", "false", "true"}, u.Query().Get("skip_verify")) {
		return URL{}, cureFor([]string{"skip_verify"}, overTLS) // go-redis 9.21 would take it for false
	}
	switch scheme[2] {
	case "cluster":
		return parseCluster(u)
	case "sentinel":
		return parseSentinel(u)
	}
	return parseServer(u)
}

// HasScheme returns whether an entry is a URL, and not host:port.
func HasScheme(entry string) bool { return hasScheme.MatchString(entry) }

// WithScheme puts redis:// before an entry that has no scheme.
func WithScheme(entry string) string {
	if HasScheme(entry) {
		return entry
	}
	return "redis://" + entry
}

func parseSocket(u *url.URL) (URL, error) {
	o, err := redis.ParseURL(u.String())
	switch {
	// go-redis ignores a host, and the path would then begin with the rest of a password.
	case strings.TrimSpace(u.Path) == "", u.Host != "" && strings.Contains(u.Path, "@/"):
		return URL{}, reason.Text(socketForm)
	case err != nil:
		return URL{}, blameParameter(*u, parses(redis.ParseURL))
	}
	return URL{Server: o, doubt: checkQuery(u)}, nil
}

func parseServer(u *url.URL) (URL, error) {
	o, err := redis.ParseURL(u.String())
	switch {
	case err == nil && u.Hostname() == "":
		return URL{Server: o, doubt: errNoHost + ", so it means this machine: if that is right, write localhost"}, nil
	case err == nil:
		return URL{Server: o, doubt: checkQuery(u)}, nil
	case endsInDatabase(u):
		return URL{}, blameParameter(*u, parses(redis.ParseURL))
	case u.Host == "" && strings.HasPrefix(u.Path, "//"):
		return URL{}, errScheme
	case u.Host == "":
		return URL{}, reason.Text(socketForm)
	}
	return URL{}, errDatabase
}

// endsInDatabase returns whether the path of a URL is empty or a number.
func endsInDatabase(u *url.URL) bool {
	db := strings.Trim(u.Path, "/")
	_, err := strconv.Atoi(db)
	return db == "" || err == nil
}

// parses turns one of go-redis's parsers into a test.
func parses[O any](parse func(string) (O, error)) func(string) bool {
	return func(text string) bool { _, err := parse(text); return err == nil }
}

// checkQuery finds parameters that go-redis drops in silence.
func checkQuery(u *url.URL) error {
	if _, err := url.ParseQuery(u.RawQuery); err != nil {
		return reason.Text("a part of its query is ignored: join parameters with &, and put redis:// before a node that follows")
	}
	return nil
}
