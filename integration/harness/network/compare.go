//go:build linux

package network

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"time"
)

// deviations is by how many standard deviations chance may put us behind. Between equal libraries,
// at most one comparison in 450 exceeds it (Hoeffding's bound), and typically one in 4 000.
const deviations = 3.5

// A call of redsync waits for the read timeout of go-redis, so it may outlast the end of an outage
// where ours has failed. That is allowed only if the manual has the words of the trade.
const (
	outageTrade = "an outage fails more calls than with redsync"
	readTimeout = 5 * time.Second
)

// CompareCalls returns an error if more of our calls have failed than of redsync's, unless chance
// or a trade in the manual's text explains that. Running and new pools are compared separately, so
// that a lead with one kind cannot hide a fault with the other.
func (e Event) CompareCalls(r Result, manual string) error {
	var traded time.Duration
	if e.outage && strings.Contains(strings.ToLower(strings.Join(strings.Fields(manual), " ")), outageTrade) {
		traded = readTimeout
	}
	ofRunning := float64(len(r.Ours.Running)) * float64(traded/callEvery)
	ofNew := math.Ceil(float64(traded) / float64(few.newPoolEvery))
	return errors.Join(
		e.compare("running", r.Ours.Running, r.Redsync.Running, ofRunning),
		e.compare("new", r.Ours.New, r.Redsync.New, ofNew))
}

// compare pairs each of our pools with the pool of redsync that has the same timetable. A scheduled
// fault hits both alike, so chance explains nothing. Under random loss the calls of one pool are
// not independent, because one stalled connection fails several, but pools are. If the libraries
// are equal, each pair's difference is as likely to have either sign, so the variance of the total
// is the sum of their squares.
func (e Event) compare(kind string, ours, theirs []Calls, tolerance float64) error {
	var excess, variance float64
	for i := range ours {
		d := float64(ours[i].Failed - theirs[i].Failed)
		excess, variance = excess+d, variance+d*d
	}
	if e.random {
		tolerance += deviations * math.Sqrt(variance)
	}
	if excess <= tolerance {
		return nil
	}
	return fmt.Errorf("%d calls of our %s pools have failed and %d of redsync's; "+
		"chance and the manual's trades explain %d more",
		Sum(ours...).Failed, kind, Sum(theirs...).Failed, int(tolerance))
}
