package nodelist

import (
	"errors"
	"fmt"
	"testing"

	"github.com/redlock/redlock/internal/target"
	"github.com/stretchr/testify/require"
)

// readEverywhere calls check with what Open, a variable and a file make of a connection string.
func readEverywhere(text string, check func([]target.URL, []error, error)) {
	check(target.ParseURLs([]string{text}))
	for _, read := range listReaders[:2] {
		if entries, err := read(text); err != nil {
			check(nil, nil, err)
		} else {
			check(target.ParseURLs(withSchemes(entries)))
		}
	}
}

func TestParametersThatOnlyTuneAnotherClientAreIgnored(t *testing.T) {
	for client, query := range map[string]string{
		"redis-py": "socket_timeout=0.5&socket_connect_timeout=2&health_check_interval=30&retry_on_timeout=True&decode_responses=True",
		"its TLS":  "ssl_cert_reqs=required&ssl_check_hostname=True",
		"Celery":   "ssl_cert_reqs=CERT_REQUIRED",
		"ioredis":  "family=0&connectTimeout=10000&maxRetriesPerRequest=3&tls=true",
		"Symfony":  "timeout=5&read_timeout=0.5&lazy=1&redis_cluster=0&ssl[verify_peer]=1&ssl%5Bverify_peer_name%5D=true",
		"Lettuce":  "timeout=10s&clientName=app&libraryname=x&verifyPeer=FULL",
		"go-redis": "pool_size=5&dialer_retries=2&disable_identity=true",
	} {
		for _, url := range []string{"rediss://u:p@a:1/2?", "rediss+cluster://u:p@a:1?votes=3&", "rediss+sentinel://a:1?master_name=m&password=p&"} {
			want, err := target.ParseURL(url + "dial_timeout=3s")
			require.NoError(t, err)
			readEverywhere(url+query+"&dial_timeout=3s", func(got []target.URL, warnings []error, err error) {
				require.NoError(t, err, client)
				require.Empty(t, warnings, client)
				require.Equal(t, []target.URL{want}, got, client)
			})
		}
	}
}

func TestTheRefusalOfAnotherClientsURLSaysWhatToWrite(t *testing.T) {
	const (
		login     = ":password@"
		sentinels = `redis\+sentinel://host:26379/0\?addr=host2:26379&master_name=NAME`
		socket    = "unix://:password@/path"
	)
	for text, want := range map[string]string{
		// redis-py and Celery.
		"rediss://:hunter2@a?ssl_cert_reqs=none":                    "ssl_cert_reqs: .*--cacert.*skip_verify=true",
		"rediss://a?ssl_cert_reqs=CERT_NONE":                        "ssl_cert_reqs: .*skip_verify=true",
		"rediss://a?ssl_check_hostname=False":                       "ssl_check_hostname: ",
		"redis://:hunter2@a?ssl_cert_reqs=required":                 "ssl_cert_reqs: .*rediss://",
		"rediss://a?ssl_cert_reqs=required&ssl_ca_certs=%2Fca.pem":  "ssl_ca_certs: .*--cacert",
		"rediss://a?ssl_certfile=c.pem&ssl_password=hunter2":        "ssl_certfile: .*--cert and --key",
		"redis://a?db=1&password=hunter2":                           "password: .*" + login,
		"unix:///run/redis.sock?db=0&password=hunter2":              "password: .*" + login,
		"redis+socket:///run/redis.sock?virtual_host=2":             socket,
		"socket:///run/redis.sock":                                  socket,
		"unix:///run/redis.sock?virtual_host=2":                     `virtual_host: .*\?db=`,
		"sentinel://:hunter2@a:26379/3;sentinel://:hunter2@b:26379": sentinels,

		"redis://a?retry_on_error=ConnectionError,TimeoutError": "retry_on_error: leave it out",
		"redis://a?dial_timeout=0.5":                            "dial_timeout: .*500ms",

		// ioredis and Sidekiq.
		"redis://a?name=m":         "name: .*" + sentinels,
		"/run/redis.sock":          socket,
		"/run/redis.sock?db=2":     socket,
		"//a:6379":                 "must start with redis://",
		"a:6379?tls=true":          "tls: .*rediss://",
		"redis://a?keyPrefix=app:": "keyPrefix: .*WithKeyPrefix",
		"redis://a?role=slave":     "role: .*master",

		// Symfony.
		"rediss://a?redis_cluster=1":                            `rediss\+cluster://`,
		"redis:?host[a:26379]&host[b:26379]&redis_sentinel=m":   "redis_sentinel: .*" + sentinels,
		"redis:?host[a]&host[b:1]&auth=hunter2&redis_cluster=1": `redis_cluster: .*redis\+cluster://`,
		"redis:?host[a:6379]&dbindex=3":                         "host: .*redis://host:port",
		"redis://a?auth[]=u&auth[]=hunter2":                     "auth: .*" + login,
		"redis://hunter2@/run/redis.sock/13":                    socket,
		"rediss://a?ssl[verify_peer]=0":                         `ssl\[verify_peer\]: .*skip_verify=true`,
		"rediss://a?ssl[cafile]=ca.pem":                         `ssl\[cafile\]: .*--cacert`,

		// Lettuce.
		"redis-sentinel://a:26379,b:26379/0?sentinelMasterId=m":  sentinels,
		"rediss-sentinel://hunter2@a,b/0#m":                      `rediss\+sentinel://`,
		"rediss+sentinel://a/mymaster/0":                         `rediss\+sentinel://`,
		"redis-sentinel://hunter2@a,b/0#m":                       sentinels,
		"redis+sentinel://a/mymaster/0":                          sentinels,
		"redis+sentinel://a?password=hunter2&sentinelMasterId=m": "sentinelMasterId: .*" + sentinels,
		"redis-socket://hunter2@/run/redis.sock":                 socket,
		"redis+ssl://hunter2@a":                                  "rediss for TLS",
		"redis://a?timeout=10s&database=2":                       `database: .*\?db=`,
		"rediss://a?verifyPeer=NONE":                             "verifyPeer: .*skip_verify=true",

		// StackExchange.Redis.
		"a,serviceName=m,ssl=true":                            `rediss\+sentinel://`,
		"a:6380,password=hunter2,ssl=True,abortConnect=False": login + ".*rediss://",
		"a:6379, b:6379, allowAdmin=true":                     login,
		"a,serviceName=m,password=hunter2":                    sentinels,
		"!/run/redis.sock":                                    socket,

		// Advice without TLS would have the password sent in clear text.
		"rediss:?host[a:1]&redis_sentinel=m":   `rediss\+sentinel://`,
		"rediss+sentinel://a?password=hunter2": `rediss\+sentinel://`,
		"rediss://:hun/ter2@a:1":               "rediss://user:password@",
		"redis://a?ssl=true&redis_cluster=1":   `rediss\+cluster://`,

		// Any other name may be a piece of a password.
		"redis+sentinel://a?master_name=m&password=x&hunter2=y": "parameter 3 .*unknown.*%26",
		"redis+cluster://a?votes=3&timeout=1&hunter2=y":         "parameter 3 ",
		"redis://:hunter2@a?skip_verify=true":                   "skip_verify: .*rediss://",
	} {
		readEverywhere(text, func(_ []target.URL, _ []error, err error) {
			require.Regexp(t, want, fmt.Sprint(err), text)
			require.NotContains(t, err.Error(), "hunter2", text)
		})
	}
}

func TestAdviceOnAListWithTLSHasTLS(t *testing.T) {
	_, inSeeds := Split("rediss+cluster://:p@a:6380,b:6380")
	_, inLogin := SplitFile([]byte("REDLOCK_NODES=rediss://a:6380;:p@b:6380"))
	_, warnings, _ := target.ParseURLs([]string{"rediss://:p@a:6380;:p@b:6380"})
	for _, err := range []error{inSeeds, inLogin, errors.Join(warnings...)} {
		require.ErrorContains(t, err, "with rediss://")
	}
}
