package target

import (
	"fmt"
	"net/url"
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
	"redis://a":                         "tcp a:6379 : db=0 tls=false",
	"redis://a/2?db=2":                  "tcp a:6379 : db=2 tls=false",
	"redis://cn=u,dc=x:p@a":             "tcp a:6379 cn=u,dc=x:p db=0 tls=false",
	"redis://:p@ss@a":                   "tcp a:6379 :p@ss db=0 tls=false",
	"unix://u:p,w@/a:1/redis@2.sock":    "unix /a:1/redis@2.sock u:p,w db=0 tls=false",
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
	}
}

func TestAnIPv6AddressNeedsNoPort(t *testing.T) {
	for _, text := range []string{"rediss://u:p@[::1]/2", "redis+cluster://[::1]", "redis+sentinel://[::1]?master_name=m"} {
		n, err := ParseURL(text)
		require.NoError(t, err, text)
		require.Equal(t, []string{"[::1]:6379"}, n.Addrs(), text)
	}
}

var refused = map[string]string{
	" ":                   "empty",
	"a,b,c":               "an entry of its own",
	"hunter2":             "neither a scheme nor a port",
	"u:hunter2":           "neither a scheme nor a port",
	":6379":               "no host",
	"redis://:hunter2@:":  "no host",
	"redis://hunter2!":    "no host name",
	"redis://$hunter2":    "no host name",
	"-hunter2:1":          "no host name",
	"::1:7001":            "[::1]:6379",
	"hunter2:123456":      "65535",
	"redis://a?db=1;d":    "semicolon",
	"redis://a?db=1&%zz":  "query of its URL does not parse",
	"redis://a/2?db=3":    "two databases",
	"redis://a/0?db=3":    "two databases",
	"unix:///s?db=2&db=3": "two databases",
	"redis+sentinel://a/2?master_name=m&db=3":            "two databases",
	"redis://u@a?auth_empty_password=true":               "write any password",
	"rediss://a?tls_verify_node_host=true":               "only for a cluster",
	"rediss+cluster://a?tls_verify_node_host=yes":        "true or false",
	"redis+cluster://a?addr=hunter2@b:1":                 "a parameter of its own",
	"redis://u:hunter2/x@a":                              "percent-encoded",
	"http://u:hunter2@a":                                 "must start with",
	"redis://u:1#hunter2@a":                              "%23",
	"unix://u:hunter2@":                                  "redis.sock",
	"redis://u:1/hunter2@a":                              "database number",
	"redis://u:1?hunter2@a":                              "query parameter",
	"redis://a?master_name=m":                            "redis+sentinel://",
	"redis://a?addr=b:1":                                 "redis+cluster://",
	"redis+cluster://:hunter2@a/1":                       "only database 0",
	"redis+cluster://a?db=1":                             "only database 0",
	"redis+cluster://a?votes=2":                          "1, 3 or 5",
	"redis+cluster://a?votes=":                           "1, 3 or 5",
	"redis+cluster://a?votes=3&votes=5":                  "given once",
	"redis+cluster://a?addr=b:1;votes=3":                 "join parameters with &",
	"redis+cluster://a?addr=b:1,c:2":                     "as addr=host:port",
	"redis+cluster://a,b":                                "as addr=host:port",
	"redis+cluster://a?addr=b:251030":                    "65535",
	"redis+cluster://:hunter2@:":                         "no host",
	"redis+cluster://a?password=hunter2":                 "the parameter password",
	"redis+sentinel://a?password=hunter2":                "master_name",
	"redis+sentinel://a:0?master_name=m":                 "65535",
	"redis+sentinel://a?master_name=m&replica_only=1":    "only a master",
	"rediss+cluster://a?skip_verify=true&skip_verify=no": "true or false",
	"rediss://a?skip_verify=yes":                         "true or false",
	"rediss+sentinel://a?master_name=m&skip_verify=T":    "true or false",
	"redis+sentinel://a/m":                               "database number",
	"redis+sentinel://a?master_name=m&votes=3":           "the parameter votes",
	"redis+sentinel://a?master_name=m&route_randomly=1":  "only a master",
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
			_, err := ParseURLs([]string{text})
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
	for query, skips := range map[string]bool{"": false, "?skip_verify=false": false, "?skip_verify=true": true,
		"?skip_verify=true&skip_verify=false": false, "?skip_verify=1&skip_verify=": false} {
		n, err := ParseURL("rediss+cluster://a" + query)
		require.NoError(t, err)
		require.Equal(t, skips, n.Cluster.TLSConfig.InsecureSkipVerify, query)
	}
}

func TestAClustersURLMayAskForACertificateForEachServer(t *testing.T) {
	for query, want := range map[string]string{"true": "", "false": "a", "false&tls_verify_node_host=true": ""} {
		n, err := ParseURL("rediss+cluster://a?tls_verify_node_host=" + query)
		require.NoError(t, err)
		require.Equal(t, want, n.Cluster.TLSConfig.ServerName)
	}
}

func TestEveryKindOfHostIsAccepted(t *testing.T) {
	for _, addr := range []string{"a-1.example.:1", "my_app_redis_1:1", "_r:1", "0:1", "10.0.0.1:1", "[::1]:1", "[fe80::1%25eth0]:1", "büro:1"} {
		for _, text := range []string{addr, "redis+cluster://" + addr + "?addr=" + addr} {
			_, err := ParseURL(text)
			require.NoError(t, err, text)
		}
	}
}

// net/url leaves some characters of a password as they are, among them the separators of a list.
func TestAPasswordThatNetURLHasEncodedIsAccepted(t *testing.T) {
	for c := range 256 {
		password := string([]byte{'1', byte(c), 'x', '=', byte(c)})
		n, err := ParseURL((&url.URL{Scheme: "redis", User: url.UserPassword("u", password), Host: "a:1", Path: "/2"}).String())
		require.NoError(t, err, "%q", password)
		require.Equal(t, password, n.Server.Password)
	}
}

func TestAWrongListIsRefused(t *testing.T) {
	for want, list := range map[string][]string{
		"node 2 of 2: it is empty":                   {"a:1", ""},
		"node 2 of 3: its port":                      {"a:1", "b:251030", "c:1"},
		"node 2 of 3 has the same address as node 1": {"a:6379", "redis://A/1", "b:1"},
		"the same cluster as node 1":                 {"redis+cluster://a:1?addr=b:1", "redis+cluster://b:1"},
		"the same master as node 1":                  {"redis+sentinel://a?master_name=m", "redis+sentinel://a?master_name=m"},
		"give at most 1000":                          slices.Repeat([]string{"a:1"}, 100_000),
	} {
		_, err := ParseURLs(list)
		require.ErrorContains(t, err, want)
	}
	_, err := ParseURLs(strings.Fields("unix:///a unix:///A redis+sentinel://s?master_name=m redis+sentinel://s?master_name=n " +
		"redis+cluster://c:1?addr=c:1"))
	require.NoError(t, err)
}

func TestSeveralNodesInOneEntryAreNamedAsTheCause(t *testing.T) {
	for _, node := range []string{
		"a:1", "[::1]:1", ":hunter2@a:1", "redis://a", "redis://a:1", "redis://a:1/0", "rediss://u:hunter2@a:1",
		"redis://:hunter2@a:1/0?dial_timeout=1s", "unix:///a.sock", "unix://:hunter2@/a.sock",
		"redis+cluster://:hunter2@a:1?addr=b:1", "redis+sentinel://:hunter2@a:1?master_name=m",
	} {
		for _, separator := range []string{",", ", ", " ", "\n", "\r\n", "\t", ";"} {
			for _, next := range []string{node, "redis://:hunter2@b:2", "b:2"} {
				_, err := ParseURL(node + separator + next)
				require.ErrorContains(t, err, "a comma, a semicolon or a blank", "%q", node+separator+next)
			}
		}
	}
}
