// Package lazy puts work off until its first use. The command starts two processes for each job,
// and most regular expressions are only for errors and unusual input.
package lazy

import (
	"regexp"
	"sync"
)

// Patterns has the arguments of all calls of Regexp, so that a test can compile them.
var Patterns []string

// Regexp is regexp.MustCompile at the first call of its result. It is for package-level variables.
func Regexp(expr string) func() *regexp.Regexp {
	Patterns = append(Patterns, expr)
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expr) })
}
