package cli

import (
	"strconv"
	"time"
)

// Seconds is a flag for a duration that may also be a number of seconds, as in flock -w 5.
type Seconds time.Duration

func (s *Seconds) String() string { return "" } // of the default
func (s *Seconds) Type() string   { return "duration" }

func (s *Seconds) Set(text string) error {
	if _, err := strconv.ParseFloat(text, 64); err == nil {
		text += "s"
	}
	d, err := time.ParseDuration(text)
	*s = Seconds(d)
	return err
}
