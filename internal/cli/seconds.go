package cli

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"
)

// acceptSeconds lets a flag for a duration take a number of seconds, too, as in flock -w 5.
func acceptSeconds(f *pflag.Flag) {
	if f.Value.Type() != "duration" {
		return
	}
	f.Value = seconds{f.Value}
	if f.DefValue == "0s" {
		f.DefValue = "" // or the help would show it
	}
}

type seconds struct{ pflag.Value }

func (s seconds) Set(text string) error {
	text = strings.TrimSpace(text)
	if _, err := strconv.ParseFloat(text, 64); err == nil {
		text += "s"
	}
	if _, err := time.ParseDuration(text); err != nil {
		return errors.New("write seconds, as in 30 or 0.5, or units up to hours, as in 500ms, 5m or 1h30m")
	}
	return s.Value.Set(text)
}
