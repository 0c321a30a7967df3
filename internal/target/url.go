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
	errEmpty     = reason.Text("it is empty; write host:port or redis://host:port")
	errSyntax    = reason.Text("its URL does not parse: write redis://user:password@host:port/db, with one port and the password percent-encoded")
	errScheme    = reason.Text("its URL must start with redis://, unix://, redis+cluster:// or redis+sentinel://; write rediss for TLS")
	errFragment  = reason.Text("its URL has a #; in a password write it as %23")
	errSocket    = reason.Text("its URL does not fit unix://user:password@/path/to/redis.sock?db=0")
	errDatabase  = reason.Text("its URL must end in a database number, as in redis://host:port/0")
	errParameter = reason.Text("its URL has a query parameter that go-redis does not know or cannot read")
	errNoHost    = reason.Text("its URL has no host (is a variable unset?)")
	errHost      = reason.Text("its host has a character that no host name has; give each node as an entry of its own, without quotes")
	errSetting   = reason.Text("it sets a password, which belongs in each node's URL, as in redis://:password@host:port")
	errPort      = reason.Text("its port is not between 1 and 65535")
)

var (
	hasScheme = regexp.MustCompile(`(?i)://|^(unix|rediss?):/`)
	schemes   = regexp.MustCompile(`^(?:redis|valkey)(s?)(?:\+(cluster|sentinel))?$`)

	// tuning matches parameters that a pool does not use, and that only some versions of go-redis
	// accept. They are dropped, so that the command takes a service's URL whichever version each
	// was built with.
	tuning = regexp.MustCompile(`^((pipeline_)?(pool_size|min_idle_conns|read_buffer_size|write_buffer_size)|max_(idle|active)_conns|` +
		`route_by_latency_tolerance|conn_max_lifetime_reap_interval|dialer_retries|dialer_retry_timeout)=-?\d[\w.]*$|` +
		`^(context_timeout_enabled|disable_identity|identity_suffix)=[\w.-]*$`)

	// passwordAsHost matches the rest of host:port,password=x, as other clients write it. Messages
	// would show it as a host name.
	passwordAsHost = regexp.MustCompile(`(?i)^[^/]*//[^/?:@]*password=`)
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
// parameters are those of go-redis. As there, a user and a password before the host of a Sentinel
// URL are those of the Sentinels.
func ParseURL(text string) (URL, error) {
	// 1. Make it a URL.
	if text = strings.TrimSpace(text); text == "" {
		return URL{}, errEmpty
	}
	u, err := url.Parse(WithScheme(text))
	if err != nil {
		return URL{}, errSyntax
	}
	u.RawQuery = strings.Join(slices.DeleteFunc(strings.Split(u.RawQuery, "&"), tuning.MatchString), "&")
	switch {
	case u.Scheme != "unix" && !schemes.MatchString(u.Scheme):
		return URL{}, errScheme
	case u.Fragment != "":
		return URL{}, errFragment
	case u.Scheme == "unix":
		return parseSocket(u)
	case passwordAsHost.MatchString(WithScheme(text)):
		return URL{}, errSetting
	case !HasScheme(text) && checkHost(u.Hostname()) == errHost:
		return URL{}, errHost
	}

	// 2. Let go-redis read it, under a scheme that it knows.
	scheme := schemes.FindStringSubmatch(u.Scheme)
	u.Scheme = "redis" + scheme[1]
	if strings.HasSuffix(u.Host, "]") {
		// go-redis 9.21 would put an IPv6 address without a port into brackets twice.
		u.Host += ":6379"
	}
	if scheme[2] != "cluster" && !slices.Contains([]string{"", "0", "1", "false", "true"}, u.Query().Get("skip_verify")) {
		return URL{}, errParameter // go-redis 9.21 would take it for false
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
	if err != nil {
		return URL{}, errSocket
	}
	return URL{Server: o, doubt: checkQuery(u)}, nil
}

func parseServer(u *url.URL) (URL, error) {
	o, err := redis.ParseURL(u.String())
	switch query := u.Query(); {
	case err == nil:
	case query.Has("master_name"):
		return URL{}, reason.Text("its URL has a master_name: for Sentinels, start it with redis+sentinel://")
	case query.Has("addr") || query.Has("votes"):
		return URL{}, reason.Text("its URL has addr or votes: for a cluster, start it with redis+cluster://")
	default:
		return URL{}, whyRefused(u)
	}
	n := URL{Server: o}
	switch err := checkAddress(u); err {
	case nil:
		n.doubt = checkQuery(u)
	case errNoHost:
		n.doubt = errNoHost + ", so it means this machine: if that is right, write localhost"
	default:
		n.doubt = reason.Format("it can never vote: %v", err)
	}
	return n, nil
}

// whyRefused says why go-redis has refused a URL. Its own error quotes the URL.
func whyRefused(u *url.URL) error {
	if strings.Trim(strings.Trim(u.Path, "/"), "0123456789") != "" {
		return errDatabase
	}
	return errParameter
}

// checkQuery finds parameters that go-redis drops in silence.
func checkQuery(u *url.URL) error {
	if _, err := url.ParseQuery(u.RawQuery); err != nil {
		return reason.Text("a part of its query is ignored: join parameters with &, and put redis:// before a node that follows")
	}
	return nil
}

func checkAddress(u *url.URL) error {
	if err := checkHost(u.Hostname()); err != nil || u.Port() == "" {
		return err
	}
	return checkPort(u.Port())
}

func checkHost(host string) error {
	switch {
	case host == "":
		return errNoHost
	case strings.ContainsAny(host, "!\"$&'()*+,;<=>[] "):
		return errHost
	}
	return nil
}

func checkPort(port string) error {
	if p, err := strconv.ParseUint(port, 10, 16); err != nil || p == 0 {
		return errPort
	}
	return nil
}
