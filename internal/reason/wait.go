package reason

import (
	"strings"
	"time"

	"github.com/redlock/redlock/internal/lazy"
)

// Wait is the reason of a node that only needs time to get its vote.
type Wait struct {
	Cause  string
	Left   time.Duration
	Unseen bool   // its server has yet to be inspected, so Left is an upper bound
	Advice string // a sentence, or empty
}

// Error is the cause, the time and the advice.
func (w Wait) Error() string {
	text := w.Cause + ": no vote for "
	if w.Unseen {
		text += "at most "
	}
	if text += "another " + w.Left.String(); w.Advice != "" {
		text += ". " + w.Advice
	}
	return text
}

// Alike returns whether a message may give one of two reasons for both. Waits that began together
// differ by some round trips.
func Alike(a, b error) bool {
	x, waits := a.(Wait)
	if y, ok := b.(Wait); waits && ok {
		return x.Cause == y.Cause && (x.Left-y.Left).Abs() < time.Second
	}
	return a.Error() == b.Error()
}

// dialed is how package net begins the error of a connection.
var dialed = lazy.Regexp(`^dial tcp \S+(:\d+): (connect: )?`)

// Brief returns a node's reason without the address, if the node's name is that already.
func Brief(why error, node string) error {
	if m := dialed().FindStringSubmatch(why.Error()); m != nil && strings.HasSuffix(node, m[1]) {
		return Text(why.Error()[len(m[0]):])
	}
	return why
}
