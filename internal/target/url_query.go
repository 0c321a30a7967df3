package target

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"github.com/redlock/redlock/internal/lazy"
	"github.com/redlock/redlock/internal/reason"
)

// A team often has one URL for the clients of several languages. A parameter that only tunes such a
// client is ignored. One that changes the login, the database, the topology or the checks of TLS is
// refused, because a guess could lock on other servers, or trust the wrong one.

// tuning has the names of the parameters that a pool has no use for.
var tuning = []string{
	// go-redis. The command has to take a service's URL, whichever version each was built with.
	`(pipeline_)?(pool_size|min_idle_conns|read_buffer_size|write_buffer_size)|max_(idle|active)_conns`,
	`route_by_latency_tolerance|conn_max_lifetime_reap_interval|dialer_retries|dialer_retry_timeout`,
	`context_timeout_enabled|disable_identity|identity_suffix`,
	// redis-py and Celery.
	`(socket_)?(connect_)?timeout|socket_(keepalive|read_size|type)|retry_on_timeout|max_connections|heartbeat`,
	`health_check_interval|(decode|legacy)_responses|encoding(_errors)?|lib_(name|version)`,
	// ioredis.
	`family|(connect|disconnect|command|socket|blocking)Timeout|keepAlive|noDelay|lazyConnect|connectionName`,
	`maxRetriesPerRequest|maxLoadingRetryTime|enable(AutoPipelining|OfflineQueue|ReadyCheck)|stringNumbers`,
	`autoResubscribe|autoResendUnfulfilledCommands|disableClientInfo|clientInfoTag|offlineQueue`,
	// Symfony, whose read_timeout may have a fraction that go-redis refuses.
	`class|lazy|persistent(_id)?|retry_interval|tcp_keepalive|cluster_command_timeout|read_timeout`,
	// Lettuce.
	`clientName|library(Name|Version)`,
}

var (
	// A value with one of the excluded characters may be the rest of a password or of a list.
	onlyTunes = lazy.Regexp(`(?i)^((` + strings.Join(tuning, "|") + `)=[^\s,;?@]*|(redis_)?cluster=(0|false))$`)

	// asksForTLS matches the parameters that ask for no more than rediss:// does.
	asksForTLS = lazy.Regexp(`(?i)^(ssl_cert_reqs=(CERT_)?required|verifyPeer=FULL|` +
		`scheme=(tls|rediss)|(ssl|tls|ssl_check_hostname|ssl\[verify_peer(_name)?\])=(1|true|yes|on))$`)

	// aboutTLS matches the name of any setting of TLS.
	aboutTLS = lazy.Regexp(`(?i)ssl|tls|cert|verify`)
)

// dropNeedless removes the parameters that make no difference to a pool.
func dropNeedless(u *url.URL, overTLS bool) {
	if u.RawQuery == "" {
		return // and leave the large patterns uncompiled
	}
	dropParameters(u, func(name, value string) bool {
		return onlyTunes().MatchString(name+"="+value) || overTLS && asksForTLS().MatchString(name+"="+value)
	})
}

// checkParameters refuses what go-redis would take in silence.
func checkParameters(u *url.URL, overTLS bool) error {
	query := u.Query()
	for _, name := range strings.Fields(emptyPasswords) {
		if query.Has(name) {
			return cureFor([]string{name}, overTLS)
		}
	}
	databases := query["db"]
	if db := strings.Trim(u.Path, "/"); db != "" && u.Scheme != "unix" {
		databases = append(databases, db)
	}
	if len(slices.Compact(databases)) > 1 {
		return errTwoDBs
	}
	return nil
}

// dropParameters empties parameters, so that the others keep their numbers for messages.
func dropParameters(u *url.URL, drop func(name, value string) bool) {
	parameters := strings.Split(u.RawQuery, "&")
	for i, parameter := range parameters {
		if drop(cutParameter(parameter)) {
			parameters[i] = ""
		}
	}
	u.RawQuery = strings.Join(parameters, "&")
}

// cutParameter returns the decoded name of a parameter, and its value as it is written.
func cutParameter(parameter string) (name, value string) {
	name, value, _ = strings.Cut(parameter, "=")
	name, _ = url.QueryUnescape(name)
	return name, value
}

// cure says what to write in the place of some parameters.
type cure struct {
	names  string // separated by blanks
	advice string
	isTLS  bool
}

// cures has the parameters that a message may name: any other name may be a piece of a password.
// The topology comes first, because it decides where the rest belongs.
var cures = []cure{
	{names: "redis_sentinel sentinel sentinel_master sentinelMasterId master_name name", advice: sentinelForm},
	{names: "redis_cluster cluster addr votes", advice: clusterForm},
	{names: "host port path", advice: "write each server as redis://host:port, with rediss:// for TLS"},
	{names: "role readOnly failover", advice: "leave it out, because only a master can grant locks"},
	{names: "password username auth credential_provider sentinelPassword sentinelUsername",
		advice: "write the login after the //, as :password@ or user:password@"},
	{names: emptyPasswords, advice: "leave it out, and write any password, which a user with nopass accepts"},
	{names: "database dbindex virtual_host", advice: "name it db, as in ?db=1"},
	{names: "keyPrefix prefix", advice: "leave it out, and set WithKeyPrefix"},
	{names: "dial_timeout write_timeout pool_timeout", advice: "give it a unit, as in 500ms"},
	// It is not ignored, because the commas of a second value would cut a list of nodes.
	{names: "retry_on_error", advice: "leave it out"},
	{names: "ssl_cert_reqs verifyPeer ssl[verify_peer] ssl[allow_self_signed]", isTLS: true,
		advice: "leave it out, and for a private CA " + reason.GiveCA + "; or write skip_verify=true, with which anybody can pose as the server"},
	{names: "ssl_check_hostname ssl[verify_peer_name]", isTLS: true, advice: "leave it out, and use a host name that the server's certificate has"},
	{names: "ssl_ca_certs ssl_ca_path ssl_ca_data ssl[cafile] ssl[capath]", isTLS: true, advice: "leave it out, and " + reason.GiveCA},
	{names: "ssl_certfile ssl_keyfile ssl_password ssl[local_cert] ssl[local_pk]", isTLS: true, advice: "leave it out, and " + reason.GiveCert},
	{names: "skip_verify", isTLS: true, advice: "it must be true or false"},
	{names: "tls_verify_node_host", isTLS: true, advice: "it must be true or false, and is only for a cluster"},
	{names: "ssl_min_version ssl_ciphers ssl_validate_ocsp ssl_validate_ocsp_stapled ssl_include_verify_flags ssl[peer_fingerprint]",
		isTLS: true, advice: checkElsewhere},
	{names: "ssl tls scheme", isTLS: true, advice: "leave it out, because rediss:// means TLS"},
}

const (
	emptyPasswords = "auth_empty_password sentinel_auth_empty_password"
	checkElsewhere = "no URL can ask for that, so leave it out once the check is made in a TLS tunnel (or, in Go, in a client's TLSConfig)"
)

// blameParameter returns what to do about a URL that go-redis has refused for its query. Its own
// error would quote the URL. accepts tells whether go-redis takes a URL.
func blameParameter(u url.URL, accepts func(string) bool) error {
	var refused []string
	first := 0
	for i, parameter := range strings.Split(u.RawQuery, "&") {
		if u.RawQuery = parameter; !accepts(u.String()) {
			name, _ := cutParameter(parameter)
			refused, first = append(refused, name), cmp.Or(first, i+1)
		}
	}
	if err := cureFor(refused, u.Scheme == "rediss"); err != nil {
		return err
	}
	if slices.ContainsFunc(refused, aboutTLS().MatchString) {
		return reason.Text("its URL has an unknown setting of TLS. To turn TLS on, begin the URL with rediss://. If it is a check, " + checkElsewhere)
	}
	return reason.Format("query parameter %d of its URL is unknown or has a wrong value: leave it out, and write rediss:// if it asks for TLS; "+
		"in a password write ? as %%3F and & as %%26", first)
}

// cureFor returns what to write instead of the parameters with these names; nil if it knows none.
func cureFor(refused []string, overTLS bool) error {
	for _, c := range cures {
		for _, name := range strings.Fields(c.names) {
			// Symfony writes host[a:6379] and auth[].
			is := func(given string) bool {
				return strings.EqualFold(given, name) || !c.isTLS && strings.HasPrefix(given, name+"[")
			}
			if !slices.ContainsFunc(refused, is) {
				continue
			}
			if c.isTLS && !overTLS {
				c.advice = "for TLS, begin the URL with rediss://; only for a server without TLS, leave it out"
			}
			return reason.Format("its URL has the parameter %s: %s", name, c.advice)
		}
	}
	return nil
}
