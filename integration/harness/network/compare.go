//go:build linux

package network

import (
	"errors"
	"fmt"
	"math"
)

// deviations is by how many standard deviations chance may put us behind. Between equal libraries,
// at most one comparison in 450 exceeds it (Hoeffding's bound), and typically one in 4 000.
const deviations = 3.5

// CompareCalls returns an error if more of our calls have failed than of redsync's. Running and new
// pools are compared separately, so that a lead with one kind cannot hide a fault with the other.
func (e Event) CompareCalls(r Result) error {
	return errors.Join(
		e.compare("running", r.Ours.Running, r.Redsync.Running),
		e.compare("new", r.Ours.New, r.Redsync.New))
}

// compare pairs each of our pools with the pool of redsync that has the same timetable. A scheduled
// fault hits both alike, so there is no tolerance. Under random loss the calls of one pool are not
// independent, because one stalled connection fails several, but pools are. If the libraries are
// equal, each pair's difference is as likely to have either sign, so the variance of the total is
// the sum of their squares.
func (e Event) compare(kind string, ours, theirs []Calls) error {
	var excess, variance float64
	for i := range ours {
		d := float64(ours[i].Failed - theirs[i].Failed)
		excess, variance = excess+d, variance+d*d
	}
	var tolerance float64
	if e.random {
		tolerance = deviations * math.Sqrt(variance)
	}
	if excess <= tolerance {
		return nil
	}
	return fmt.Errorf("%d calls of our %s pools have failed and %d of redsync's; chance explains %.0f more",
		Sum(ours...).Failed, kind, Sum(theirs...).Failed, math.Floor(tolerance))
}
