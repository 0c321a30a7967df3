package judge

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/redlock/redlock/redlocktest"
)

// Refusal begins the Text of a Failed record if a command or another library has said that the
// resource is held.
const Refusal = "held by another"

// outcome is how a call for a lock has ended.
type outcome int

const (
	granted outcome = iota
	refused         // it was told that somebody else has the resource
	failed          // with any other error
)

// call is one call for a lock, reconstructed from the records.
type call struct {
	pool            pool
	resources       []string
	began, returned time.Duration
	outcome         outcome
	text            string // its error

	// over is when the call gave up, or when its lock had ended; never if the history does not say.
	over      time.Duration
	abandoned bool // its lock ended without an Unlock, so its keys have to expire
}

// pool is one life of a client, whose name a successor may take after ClientEnded.
type pool struct {
	client string
	life   int
}

// callsOf returns all calls, in the order in which they returned.
func callsOf(records []redlocktest.Record) (all []*call) {
	lives, holding := map[string]int{}, map[string]*call{} // by client; by hold
	for _, rec := range records {
		by := pool{rec.Client, lives[rec.Client]}
		switch c := holding[rec.Hold]; {
		case rec.Kind == redlocktest.Acquired:
			holding[rec.Hold] = &call{pool: by, resources: rec.Resources, began: rec.Began, returned: rec.At, over: rec.At + never}
			all = append(all, holding[rec.Hold])
		case rec.Kind == redlocktest.Failed:
			all = append(all, &call{pool: by, resources: rec.Resources, began: rec.Began, returned: rec.At, over: rec.At,
				outcome: outcomeOf(rec.Text), text: rec.Text})
		case rec.Kind == redlocktest.Lost && c != nil:
			c.over, c.abandoned = rec.At, true
		case rec.Kind == redlocktest.Released && c != nil:
			c.over = rec.At
			delete(holding, rec.Hold)
		case rec.Kind == redlocktest.ClientEnded:
			lives[rec.Client]++
			for hold, c := range holding {
				if c.pool == by {
					c.over, c.abandoned = min(c.over, rec.At), true
					delete(holding, hold)
				}
			}
		}
	}
	return all
}

// outcomeOf reads the text of an error. Only its verdict counts, which comes before the nodes:
// those may name a holder in any error.
func outcomeOf(text string) outcome {
	_, verdict, isOurs := strings.Cut(text, "acquire ")
	verdict, _, _ = strings.Cut(verdict, " node ")
	if strings.HasPrefix(text, Refusal) || isOurs && strings.Contains(verdict, ": held by ") {
		return refused
	}
	return failed
}

// endedByDeadline returns whether the call's ctx has ended it. A node's error may read the same.
func (c *call) endedByDeadline() bool {
	verdict, _, _ := strings.Cut(c.text, " node ")
	return strings.Contains(verdict, context.DeadlineExceeded.Error())
}

func (c *call) isProbe() bool { return strings.HasPrefix(c.resources[0], ProbePrefix) }

func (c *call) String() string {
	return fmt.Sprintf("%s asked for %v at %v, and was told after %v: %s", c.pool.client, c.resources, c.began.Round(time.Millisecond),
		(c.returned - c.began).Round(time.Millisecond), c.text)
}
