package target

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// describe prints what a connection to the node depends on.
func describe(n URL) string {
	addrs := strings.Join(n.Addrs(), " ")
	switch {
	case n.Cluster != nil:
		o := n.Cluster
		return fmt.Sprintf("cluster %s %s:%s votes=%d tls=%t", addrs, o.Username, o.Password, n.Votes, o.TLSConfig != nil)
	case n.Sentinel != nil:
		o := n.Sentinel
		return fmt.Sprintf("sentinel %s %s:%s %s %s:%s db=%d tls=%t", addrs, o.SentinelUsername, o.SentinelPassword, o.MasterName, o.Username,
			o.Password, o.DB, o.TLSConfig != nil)
	}
	o := n.Server
	return fmt.Sprintf("%s %s %s:%s db=%d tls=%t", o.Network, addrs, o.Username, o.Password, o.DB, o.TLSConfig != nil)
}

var accepted = map[string]string{
	"a:1":                               "tcp a:1 : db=0 tls=false",
	"a":                                 "tcp a:6379 : db=0 tls=false",
	"redis:6379":                        "tcp redis:6379 : db=0 tls=false",
	"u:p@[::1]:1/2":                     "tcp [::1]:1 u:p db=2 tls=false",
	" \tredis://a:1\r\n":                "tcp a:1 : db=0 tls=false",
	"REDISS://u:p%23,;w@a":              "tcp a:6379 u:p#,;w db=0 tls=true",
	"valkey://a:1/3":                    "tcp a:1 : db=3 tls=false",
	"valkeys://a:1":                     "tcp a:1 : db=0 tls=true",
	"unix://u:p@/run/s?db=1":            "unix /run/s u:p db=1 tls=false",
	"unix:/run/s":                       "unix /run/s : db=0 tls=false",
	"redis+cluster://a:1/0":             "cluster a:1 : votes=0 tls=false",
	"valkeys+cluster://a?skip_verify=1": "cluster a:6379 : votes=0 tls=true",
	"rediss+cluster://u:p@a:1?addr=b:2&addr=c:3&votes=3":                       "cluster a:1 b:2 c:3 u:p votes=3 tls=true",
	"valkey+sentinel://a:1?master_name=m":                                      "sentinel a:1 : m : db=0 tls=false",
	"rediss+sentinel://s:t@a:1/2?addr=b:2&master_name=m&username=u&password=p": "sentinel a:1 b:2 s:t m u:p db=2 tls=true",
}

func TestNodesAreReadAsPeopleWriteThem(t *testing.T) {
	for text, want := range accepted {
		n, err := ParseURL(text)
		require.NoError(t, err, text)
		require.Equal(t, want, describe(n), text)
		require.NoError(t, n.doubt, text)
	}
}

func TestAnIPv6AddressNeedsNoPort(t *testing.T) {
	for _, text := range []string{"[::1]", "rediss://u:p@[::1]/2", "redis+cluster://[::1]", "redis+sentinel://[::1]?master_name=m"} {
		n, err := ParseURL(text)
		require.NoError(t, err, text)
		require.Equal(t, []string{"[::1]:6379"}, n.Addrs(), text)
	}
}

var refused = map[string]string{
	" ":                                                 "empty",
	"a,b,c":                                             "an entry of its own",
	"redis://u:hunter2/x@a":                             "percent-encoded",
	"http://u:hunter2@a":                                "must start with",
	"redis://u:1#hunter2@a":                             "%23",
	"unix://u:hunter2@":                                 "redis.sock",
	"redis://u:1/hunter2@a":                             "database number",
	"redis://u:1?hunter2@a":                             "query parameter",
	"redis://a?master_name=m":                           "redis+sentinel://",
	"redis://a?addr=b:1":                                "redis+cluster://",
	"redis+cluster://:hunter2@a/1":                      "only database 0",
	"redis+cluster://a?db=1":                            "only database 0",
	"redis+cluster://a?votes=2":                         "1, 3 or 5",
	"redis+cluster://a?votes=":                          "1, 3 or 5",
	"redis+cluster://a?votes=3&votes=5":                 "given once",
	"redis+cluster://a?addr=b:1;votes=3":                "join parameters with &",
	"redis+cluster://a?addr=b:1,c:2":                    "a parameter of its own",
	"redis+cluster://a,b":                               "a parameter of its own",
	"redis+cluster://a?addr=b:251030":                   "65535",
	"redis+cluster://:hunter2@:":                        "no host",
	"redis+cluster://a?password=hunter2":                "the parameter password",
	"redis+sentinel://a?password=hunter2":               "master_name",
	"redis+sentinel://a:0?master_name=m":                "65535",
	"redis+sentinel://a?master_name=m&replica_only=1":   "only a master",
	"rediss://a?skip_verify=yes":                        "true or false",
	"rediss+sentinel://a?master_name=m&skip_verify=T":   "true or false",
	"redis+sentinel://a/m":                              "database number",
	"redis+sentinel://a?master_name=m&votes=3":          "the parameter votes",
	"redis+sentinel://a?master_name=m&route_randomly=1": "only a master",
}

func TestARefusalSaysWhyWithoutThePassword(t *testing.T) {
	for text, want := range refused {
		_, err := ParseURL(text)
		require.ErrorContains(t, err, want, text)
		require.NotContains(t, err.Error(), "hunter2")
	}
}

// Messages show hosts and master names.
func TestAMisplacedPasswordIsRefused(t *testing.T) {
	for _, text := range []string{
		"a:6380,password=hunter2,ssl=True", // as StackExchange.Redis and Azure write it
		"a:1,Password=x@hunter2",
		"a:1\nREDIS_PASSWORD=hunter2",
		"redis+sentinel://a?master_name=m?password=hunter2",
	} {
		t.Run(text, func(t *testing.T) {
			_, _, err := ParseURLs([]string{text})
			require.ErrorContains(t, err, "password")
			require.NotContains(t, err.Error(), "hunter2")
		})
	}
	_, err := ParseURL("u:password=x@a:1")
	require.NoError(t, err)
}

func TestAGroupAtIPAddressesNeedsACertificateForEach(t *testing.T) {
	for host, want := range map[string]string{"10.0.0.1": "", "redis.example": "redis.example"} {
		n, err := ParseURL("rediss+cluster://" + host)
		require.NoError(t, err)
		require.Equal(t, want, n.Cluster.TLSConfig.ServerName)
		n, err = ParseURL("rediss+sentinel://" + host + "?master_name=m")
		require.NoError(t, err)
		require.Equal(t, want, n.Sentinel.TLSConfig.ServerName)
	}
}

func TestAClusterIsVerifiedUnlessItsURLSaysOtherwise(t *testing.T) {
	for query, skips := range map[string]bool{"": false, "?skip_verify=false": false, "?skip_verify=true": true} {
		n, err := ParseURL("rediss+cluster://a" + query)
		require.NoError(t, err)
		require.Equal(t, skips, n.Cluster.TLSConfig.InsecureSkipVerify, query)
	}
}

func TestAListThatCanLockIsWarnedOf(t *testing.T) {
	for list, want := range map[string]string{
		"a b redis://:hunter2@:": "node 3 of 3: its URL has no host",
		"a?db=1;d;e b c":         "node 1 of 3: a part of its query is ignored",
		"a b unix:///s?db=1;d":   "node 3 of 3: a part of its query is ignored",
		"a b:251030 c":           "node 2 of 3: it can never vote: its port",
		"redis://$HOST b c":      "node 1 of 3: it can never vote: its host",
		"a:6379 redis://A/1 b":   "node 2 of 3 has the same address as node 1 of 3",
	} {
		nodes, warnings, err := ParseURLs(strings.Fields(list))
		require.NoError(t, err)
		require.Len(t, nodes, 3)
		require.Len(t, warnings, 1)
		require.ErrorContains(t, warnings[0], want)
	}
	_, warnings, err := ParseURLs(strings.Fields("unix:///a unix:///A redis+sentinel://s?master_name=m redis+sentinel://s?master_name=n " +
		"redis+cluster://c:1?addr=c:1"))
	require.NoError(t, err)
	require.Empty(t, warnings)
}

func TestAWrongListIsRefused(t *testing.T) {
	for want, list := range map[string][]string{
		"node 2 of 2: it is empty":   {"a", ""},
		"the same cluster as node 1": {"redis+cluster://a:1?addr=b:1", "redis+cluster://b:1"},
		"the same master as node 1":  {"redis+sentinel://a?master_name=m", "redis+sentinel://a?master_name=m"},
		"give at most 1000":          slices.Repeat([]string{"a"}, 100_000),
	} {
		_, _, err := ParseURLs(list)
		require.ErrorContains(t, err, want)
	}
}

func TestSeveralNodesInOneEntryAreNamedAsTheCause(t *testing.T) {
	for _, node := range []string{
		"a:1", "[::1]:1", "redis://a", "redis://a:1", "redis://a:1/0", "rediss://u:hunter2@a:1",
		"redis://:hunter2@a:1/0?dial_timeout=1s", "unix:///a.sock", "unix://:hunter2@/a.sock",
		"redis+cluster://:hunter2@a:1?addr=b:1", "redis+sentinel://:hunter2@a:1?master_name=m",
	} {
		for _, separator := range []string{",", ", ", " ", "\n", "\r\n", "\t", ";"} {
			for _, next := range []string{node, "redis://:hunter2@b:2"} {
				_, warnings, err := ParseURLs([]string{node + separator + next})
				if err == nil { // go-redis drops a parameter that has a semicolon
					require.Equal(t, ";", separator)
					err = errors.Join(warnings...)
				}
				require.ErrorContains(t, err, "several nodes", "%q", node+separator+next)
				require.NotContains(t, err.Error(), "hunter2")
			}
		}
	}
}

func TestThePasswordOfAnUnsplitListGetsIntoNoName(t *testing.T) {
	for _, node := range []string{
		"unix:///a.sock", "redis+sentinel://a:1?master_name=m", "redis+cluster://a:1?addr=b:1",
	} {
		for _, rest := range []string{
			",:hunter2@host:1", ", u:hunter2@host", " :hunter2%2F@host:1", ",b:1/0,:hunter2@host:1",
		} {
			for _, list := range [][]string{{node + rest}, {node + rest, "c:1", "d:1"}} {
				_, _, err := ParseURLs(list)
				require.Error(t, err, "%q", list)
				require.NotContains(t, err.Error(), "hunter2")
			}
		}
	}
	_, _, err := ParseURLs([]string{"unix://u:p@/run/a,b/redis@1.sock", "unix:///a:1/redis@2.sock"})
	require.NoError(t, err)
}

func TestAListThatCanLockIsOnlyWarnedOfSeveralNodesInOneEntry(t *testing.T) {
	for _, list := range [][]string{
		{"redis://a:1?client_name=x,redis://b:2"},
		{"unix:///a.sock,unix:///b.sock", "c:1", "d:1"},
	} {
		_, warnings, err := ParseURLs(list)
		require.NoError(t, err)
		require.Len(t, warnings, 1)
		require.ErrorContains(t, warnings[0], "several nodes")
	}
}

func TestSeveralAddressesInOneURLAreRefusedIfTheyAreTheOnlyEntry(t *testing.T) {
	_, _, err := ParseURLs([]string{"redis://127.0.0.1:1,127.0.0.1:2"})
	require.ErrorContains(t, err, "several nodes")
	_, _, err = ParseURLs([]string{"redis://a:1?client_name=b:2,c:3"})
	require.NoError(t, err)
}
