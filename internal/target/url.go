package target

import (
	"crypto/tls"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/lazy"
	"github.com/redlock/redlock/internal/reason"
)

// URL is one entry of a list of nodes. Exactly one of its pointers is set.
type URL struct {
	Server   *redis.Options
	Sentinel *redis.FailoverOptions
	Cluster  *redis.ClusterOptions
	Votes    int // of a cluster; 0 if its URL does not say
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

// TLS returns the node's configuration of TLS; nil if it uses none.
func (n URL) TLS() *tls.Config {
	switch {
	case n.Cluster != nil:
		return n.Cluster.TLSConfig
	case n.Sentinel != nil:
		return n.Sentinel.TLSConfig
	}
	return n.Server.TLSConfig
}

const (
	errSyntax   = reason.Text("its URL does not parse: " + serverForm + ", one port, and the password percent-encoded")
	errScheme   = reason.Text("its URL must start with redis://, unix://, redis+cluster:// or redis+sentinel://; write rediss for TLS")
	errFragment = reason.Text("its URL has a #; in a password write it as %23")
	errQuery    = reason.Text("the query of its URL does not parse: percent-encode every special character of a password")
	errDatabase = reason.Text("its path must be a database number, as in /0; in a password write / as %2F")
	errTwoDBs   = reason.Text("its URL names two databases, and clients differ on which counts: leave one out")
)

// maxParameters is the limit of url.ParseQuery. It is checked earlier, to bound the work before that.
const maxParameters = 10_000

var schemes = lazy.Regexp(`^(?:redis|valkey)(s?)(?:\+(cluster|sentinel))?$`)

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
	text = strings.TrimSpace(text)
	name, _, _ := strings.Cut(strings.ToLower(WithScheme(text)), ":")
	scheme := schemes().FindStringSubmatch(name)
	if name != "unix" && scheme == nil {
		return URL{}, cureForScheme(name)
	}
	if err := checkEntry(text); err != nil {
		return URL{}, err
	}
	u, err := url.Parse(WithScheme(text))
	if err != nil {
		return URL{}, errSyntax
	}
	overTLS := scheme != nil && scheme[1] == "s"
	if strings.Count(u.RawQuery, "&") > maxParameters {
		return URL{}, errQuery
	}
	dropNeedless(u, overTLS)
	_, badQuery := url.ParseQuery(u.RawQuery) // go-redis would drop the parameters that do not parse
	switch {
	case u.Fragment != "":
		return URL{}, errFragment
	case badQuery != nil:
		return URL{}, errQuery
	case slices.ContainsFunc([]string{u.User.Username(), u.Path, u.Query().Get("master_name")}, parameter().MatchString):
		return URL{}, errSetting // messages show the last two
	}
	if err := checkParameters(u, overTLS); err != nil {
		return URL{}, err
	}
	if u.Scheme == "unix" {
		return parseSocket(u)
	}

	// 2. Let go-redis read it, under a scheme that it knows.
	u.Scheme = "redis" + scheme[1]
	switch scheme[2] {
	case "cluster":
		return parseCluster(u)
	case "sentinel":
		return parseSentinel(u)
	}
	return parseServer(u)
}

// cureForScheme says what to write in the place of another client's scheme.
func cureForScheme(scheme string) error {
	switch {
	case strings.HasSuffix(scheme, "sentinel"):
		return reason.Text(sentinelForm)
	case strings.HasSuffix(scheme, "socket"):
		return reason.Text(socketForm)
	}
	return errScheme
}

func parseSocket(u *url.URL) (URL, error) {
	o, err := redis.ParseURL(u.String())
	switch {
	// After a password with a slash, the path would begin with the rest of that password.
	case strings.TrimSpace(u.Path) == "", strings.Contains(u.Path, "@/"):
		return URL{}, reason.Text(socketForm)
	case err != nil:
		return URL{}, blameParameter(*u, parses(redis.ParseURL))
	}
	return URL{Server: o}, nil
}

func parseServer(u *url.URL) (URL, error) {
	o, err := redis.ParseURL(u.String())
	switch {
	case err == nil:
		return URL{Server: o}, checkHost(u)
	case endsInDatabase(u):
		return URL{}, blameParameter(*u, parses(redis.ParseURL))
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
