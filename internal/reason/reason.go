// Package reason says why a node did not grant, as text that is safe to show: short, without
// passwords, and never taken by errors.Is for an error of the caller's own. It also names the line
// of a user's program that a warning is about.
package reason

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/lazy"
)

// Text is a reason. As an error it matches nothing but itself.
type Text string

// Error is the text.
func (t Text) Error() string { return string(t) }

// Symptom is the reason of a node that may only have failed because others have. A message leaves
// it out if those alone explain the failure.
type Symptom string

// Error is the text.
func (s Symptom) Error() string { return string(s) }

// Advice is a warning about a pool's nodes and settings, which is the same at every start.
type Advice struct{ Err error }

// Error is the text of Err.
func (a Advice) Error() string { return a.Err.Error() }

// Unwrap returns Err.
func (a Advice) Unwrap() error { return a.Err }

// Format is a Text put together as fmt.Sprintf does.
func Format(format string, args ...any) Text { return Text(fmt.Sprintf(format, args...)) }

const (
	// Unexpected is the reason of a node whose reply no script of ours sends.
	Unexpected = Text("sent an unexpected reply")
	// Closed is the reason of a request that came after the pool was closed.
	Closed = Text("the pool is closed")
	// SlowDNS is the reason of a dial that has spent its time on resolving a name.
	SlowDNS = Text("the DNS lookup takes too long; check this host's name servers")
)

// Timeout is the reason of a node that did not answer in time.
func Timeout(d time.Duration) error { return Text("no answer within " + d.String()) }

// Server is an error that a server has replied.
type Server string

// position is how Redis 6 begins an error of a script: with the line that failed, once or twice.
var position = lazy.Regexp(`^(ERR Error running script \(call to \w+\): )?(@user_script: ?\d+: )+-?`)

// ServerText is an error that a server has replied, without the position in a script that Redis 6
// puts before it.
func ServerText(text string) Server {
	return Server(strings.TrimSpace(position().ReplaceAllString(text, "")))
}

// Error is the server's text.
func (s Server) Error() string { return string(s) }

// RedisError makes it a redis.Error.
func (Server) RedisError() {}

// Of makes any error safe to show as a node's reason. What a server said keeps its type, and so
// does Rejected. Everything else becomes text, so that a timeout of the connection never looks like
// one of the caller's.
func Of(err error) error {
	if err == nil {
		return Unexpected
	}
	if rejected, ok := err.(Rejected); ok {
		return rejected
	}
	var server redis.Error
	if errors.As(err, &server) && !errors.Is(err, redis.Nil) {
		return server
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return Text("no answer in time")
	}
	return Text(err.Error())
}

// WithoutSecrets makes a connection's error safe to show: a server that does not know AUTH or HELLO
// quotes their arguments. What a server said stays a redis.Error.
func WithoutSecrets(err error, secrets ...string) error {
	text := err.Error()
	if i := strings.Index(text, ", with args beginning with"); i >= 0 {
		text = text[:i]
	}
	clean := Hide(text, secrets...)
	switch {
	case clean == err.Error():
		return err
	case isReply(err):
		return Server(clean)
	case IsHangUp(err):
		return HungUp(clean)
	}
	return Because(err, Text(clean))
}

// longSecret is the length from which a secret is no part of another word by chance.
const longSecret = 8

// Hide replaces secrets by ***. A short one is replaced only as a whole word: "***sername" is hard
// to read, and gives the secret away.
func Hide(text string, secrets ...string) string {
	hidden := make([]bool, len(text)) // secrets may overlap
	for _, s := range secrets {
		for i := 0; s != "" && i+len(s) <= len(text); i++ {
			if end := i + len(s); text[i:end] == s && (len(s) >= longSecret || !insideWord(text, i) && !insideWord(text, end)) {
				copy(hidden[i:], slices.Repeat([]bool{true}, len(s)))
			}
		}
	}
	var b strings.Builder
	for i := range len(text) {
		if !hidden[i] {
			b.WriteByte(text[i])
		} else if i == 0 || !hidden[i-1] {
			b.WriteString("***")
		}
	}
	return b.String()
}

// insideWord returns whether there is a letter or a digit on both sides of position i.
func insideWord(text string, i int) bool {
	isPart := func(c byte) bool { return 'a' <= c|0x20 && c|0x20 <= 'z' || '0' <= c && c <= '9' }
	return i > 0 && i < len(text) && isPart(text[i-1]) && isPart(text[i])
}

// Names are cut in messages, so that a name of 64 KiB does not flood a log.
const (
	longestName = 80
	mostNames   = 4
)

// Quote is a name as messages show it.
func Quote(name string) string { return shorten(name, strconv.Quote) }

// shorten formats a name, or the beginning of a long one. It cuts no character in two.
func shorten(name string, format func(string) string) string {
	if len(name) <= longestName {
		return format(name)
	}
	end := longestName
	for end > longestName-utf8.UTFMax && !utf8.RuneStart(name[end]) {
		end--
	}
	return format(name[:end]) + "... (" + strconv.Itoa(len(name)) + " bytes)"
}

// Names lists a few names, quoted, and says how many more there are.
func Names(names []string) string { return list(names, strconv.Quote) }

// PlainNames is Names for a log's attribute, which the handler quotes. Only a name that is not
// UTF-8 is quoted here, because JSON would lose its bytes.
func PlainNames(names []string) string {
	return list(names, func(name string) string {
		if utf8.ValidString(name) {
			return name
		}
		return strconv.Quote(name)
	})
}

func list(names []string, format func(string) string) string {
	var b strings.Builder
	for i, name := range names {
		if i == mostNames {
			fmt.Fprintf(&b, " and %d more", len(names)-i)
			break
		}
		if i > 0 {
			b.WriteString(", ")
		}
		b.WriteString(shorten(name, format))
	}
	return b.String()
}

// Short cuts a word that a server has made up.
func Short(word string) string { return word[:min(len(word), longestName)] }

// IsForbidden returns whether our user may not call a command, or the server does not have it.
func IsForbidden(err error) bool {
	return err != nil && (strings.HasPrefix(err.Error(), "NOPERM") || strings.Contains(err.Error(), "unknown command"))
}
