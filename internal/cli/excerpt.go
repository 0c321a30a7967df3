package cli

import (
	"strconv"
	"strings"

	"github.com/redlock/redlock/internal/lazy"
)

// An argument in the wrong place may be a URL with a password, or the content of a file instead of
// its name.

const (
	longestInput = 160 // bytes that a message repeats in full
	excerptLen   = 60  // bytes that it shows of a longer input
)

// Excerpt returns what a message may show of the user's input: no password, and at most the
// beginning of its first line.
func Excerpt(input string) string {
	if hasPassword(input) {
		return "(hidden: it may have a password)"
	}
	end := len(input)
	if end > longestInput {
		end = excerptLen
	}
	if i := strings.IndexAny(input[:end], "\r\n"); i >= 0 {
		end = i
	}
	if end == len(input) {
		return input
	}
	return strings.ToValidUTF8(input[:end], "") + "..."
}

// flagName matches what precedes a flag's value in the same argument.
var flagName = lazy.Regexp(`^(--[\w-]+=|-\w=?)`)

// withExcerpts replaces the arguments in a message, also in one of cobra's, by their excerpts.
func withExcerpts(text string, args []string) string {
	escaped := func(s string) string { q := strconv.Quote(s); return q[1 : len(q)-1] }
	for _, arg := range args {
		arg = flagName().ReplaceAllString(arg, "")
		if short := Excerpt(arg); short != arg {
			text = strings.NewReplacer(arg, short, escaped(arg), escaped(short)).Replace(text)
		}
	}
	return text
}
