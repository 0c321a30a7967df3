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
	socketScheme   = regexp.MustCompile(`(?i)^["'\[]*((redis[+-])?socket://|!/)`)
)

// wantsTLS matches a text with any client's scheme or parameter for TLS. The command has put
// redis:// before Symfony's rediss:?host[a].
var wantsTLS = regexp.MustCompile(`(?i)(^|[^\w.@/-]|redis://)(rediss|valkeys)(:\D|[+-]\w+:)|[?&,](ssl|tls)(=(1|true)|_)`)

// KeepTLS gives the URLs in the advice on an entry or a line the s of TLS, if that asks for TLS.
// Following the advice would otherwise send the password in clear text.
func KeepTLS(advice error, entry string) error {
	if advice == nil || !wantsTLS.MatchString(entry) || strings.Contains(advice.Error(), "rediss") {
		return advice
	}
	return reason.Text(strings.NewReplacer("redis+", "rediss+", "redis://", "rediss://").Replace(advice.Error()))
}

// CheckForeign returns an error if a word is a part of a command line, a setting, or a URL with
// another client's scheme. The word may still have several entries, and the quotes of their list.
func CheckForeign(word string) error {
	switch {
	case flag.MatchString(word):
		return errCommandLine
	case sentinelScheme.MatchString(word):
		return KeepTLS(reason.Text(sentinelForm), word)
	case socketScheme.MatchString(word):
		return reason.Text(socketForm)
	case setting.MatchString(word) && !loginAndPort.MatchString(word):
		return errSetting
	}
	return nil
}
