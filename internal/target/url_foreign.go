package target

import (
	"regexp"
	"strings"

	"github.com/redlock/redlock/internal/reason"
)

// This file recognises text that is meant for another program, and says what to write instead.

const (
	serverForm   = "redis://:password@host:port/db, or with rediss:// for TLS"
	sentinelForm = "for Sentinels, write redis+sentinel://host:26379/0?addr=host2:26379&master_name=NAME&password=PASSWORD"
	socketForm   = "for a socket, write unix://:password@/path/to/redis.sock?db=0"

	errCommandLine = reason.Text("it is a command line: give only the nodes, each as " + serverForm)
	errSetting     = reason.Text("it has a setting (name=value): give only the nodes, each as " + serverForm)
)

var (
	// flag matches -a and --pass, also with the dashes of a word processor. No host
	// begins with a hyphen.
	flag = regexp.MustCompile(`^([-–][A-Za-z]|(--|[–—])[a-z][\w-]*)$`)

	// setting matches NAME=value, and host:port,name=value as StackExchange.Redis has it.
	setting = regexp.MustCompile(`^["'\[]*(\w+://[\w.-]+(:\d+)?[,;&]|([\w.-]+(:\d+)?[,;])*)[^:/?@]*=`)
	// loginAndPort matches an entry whose = can belong to a login, as in cn=u:password@host:port.
	loginAndPort = regexp.MustCompile(`^(\S?\w+://)?[^/]*@[\w.:\[\]-]+:\d+([/?,;"'].*)?$`)
	// trailingSetting matches a host, a path or a master's name that has swallowed a setting.
	trailingSetting = regexp.MustCompile(`[?&,;\s]\w+=|password=`)

	sentinelScheme = regexp.MustCompile(`(?i)^["'\[]*((rediss?-)?sentinel://|[^/]*,serviceName=)`)
	wantsTLS       = regexp.MustCompile(`(?i)rediss-|[?&,]ssl(=true|_)`)
	socketScheme   = regexp.MustCompile(`(?i)^["'\[]*((redis[+-])?socket://|!/)`)
)

// keepTLS gives the URLs in some advice the s of TLS, if the user's had TLS. Following the advice
// would otherwise send the password in clear text.
func keepTLS(advice string, overTLS bool) string {
	if !overTLS {
		return advice
	}
	return strings.NewReplacer("redis+", "rediss+", "redis://", "rediss://").Replace(advice)
}

// CheckForeign returns an error if a word is a part of a command line, a setting, or a URL with
// another client's scheme. The word may still have several entries, and the quotes of their list.
func CheckForeign(word string) error {
	switch {
	case flag.MatchString(word):
		return errCommandLine
	case sentinelScheme.MatchString(word):
		return reason.Text(keepTLS(sentinelForm, wantsTLS.MatchString(word)))
	case socketScheme.MatchString(word):
		return reason.Text(socketForm)
	case setting.MatchString(word) && !loginAndPort.MatchString(word):
		return errSetting
	}
	return nil
}
