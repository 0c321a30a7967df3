package reason

import (
	"errors"
	"strings"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/lazy"
)

// Explained is a reason with a short text for the error of a call, and a longer one for an operator
// who checks the node.
type Explained struct {
	Text, Detail string
	Cause        error // what the server has said; nil if nothing
}

// Error is the short text.
func (e Explained) Error() string { return e.Text }

// Unwrap returns the server's own error.
func (e Explained) Unwrap() error { return e.Cause }

// InDetail returns the longest text of a reason.
func InDetail(why error) string {
	if e, ok := why.(Explained); ok && e.Detail != "" {
		return e.Detail
	}
	return why.Error()
}

// NoTime begins a script's reply if it cannot read the clock. The server's own error follows.
const NoTime = "ERR TIME has failed in a script: "

// UndeclaredKeys is the fault of a server that lets a script use only the keys in KEYS.
const UndeclaredKeys = "its scripts may not use undeclared keys"

// Explain returns what a server's error means for locks and what to do, where its own words do not
// say that. It returns any other reason as it is. The text still begins with an error code, by
// which callers tell a fault that lasts from one that passes.
func Explain(why error) error {
	if _, done := why.(Explained); done || why == nil {
		return why
	}
	text := why.Error()
	switch {
	case IsDenied(why):
		return Explained{Text: "NOPERM: its user may not " + deniedAction(why) + "; redlock doctor lists the missing ACL permissions", Cause: why}
	case strings.HasPrefix(text, "CROSSSLOT"):
		return Explained{Text: `CROSSSLOT: it has hash slots; use WithKeyPrefix("{lock}:"), in two deploys if locks are in use`,
			Detail: `CROSSSLOT: it has hash slots, and all our keys must share one: use WithKeyPrefix("{lock}:"), or a redis+cluster:// URL if it ` +
				`is one server of a cluster. Locks with different prefixes do not exclude each other, so leaving keys that are in use takes ` +
				`two deploys: see docs/operations.md#moving-without-stopping`, Cause: why}
	case strings.HasPrefix(text, NoTime):
		const what = "ERR its scripts cannot read the clock with TIME: use WithBestEffort, or another server"
		return Explained{Text: what, Detail: what + " (" + Short(strings.TrimPrefix(text, NoTime)) + ")", Cause: why}
	case isReply(why) && strings.Contains(text, "undeclared key"):
		return Explained{Text: "ERR " + UndeclaredKeys + ", which this call needs: allow that on the server", Cause: why}
	}
	return why
}

// deniedInScript matches an ACL's refusal within a script. Redis up to 7.0 says the former, later
// ones and Valkey the latter.
var deniedInScript = lazy.Regexp(`The user executing the script can't|ACL failure in script`)

// IsDenied returns whether an ACL has refused a command, a key or a channel.
func IsDenied(err error) bool {
	return err != nil && (strings.HasPrefix(err.Error(), "NOPERM") || isReply(err) && deniedInScript().MatchString(err.Error()))
}

// DeniesAccess returns whether an ACL has refused a key or a channel. A server looks at those only
// if it allows the command.
func DeniesAccess(err error) bool {
	return IsDenied(err) && (strings.Contains(err.Error(), "to access") || strings.Contains(err.Error(), "can't access"))
}

var deniedCommand = lazy.Regexp(`to run the '([\w|]{1,20})' command`)

// DeniedCommand returns the command that an ACL has refused, as its rules spell it; "" if the error
// names none.
func DeniedCommand(err error) string {
	if found := deniedCommand().FindStringSubmatch(err.Error()); found != nil {
		return found[1]
	}
	return ""
}

func deniedAction(err error) string {
	switch command := DeniedCommand(err); {
	case command != "":
		return "run " + strings.ToUpper(strings.ReplaceAll(command, "|", " "))
	case DeniesAccess(err):
		return "use this lock's keys"
	}
	return "run a command"
}

func isReply(err error) bool { return errors.As(err, new(redis.Error)) }
