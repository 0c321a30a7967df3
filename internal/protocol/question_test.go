package protocol

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCallArguments(t *testing.T) {
	ask := func(o Op, keys ...string) *Question {
		return &Question{Op: o, Keys: keys, Stripes: []string{"7", "8"}[:len(keys)], Token: "token", Millis: 500, Fence: "fence",
			Place: "place", From: "old", Next: Join("place")}
	}
	for want, questions := range map[string][]*Question{
		"2 a state 1 7 marker 99 acquire token 500 fence place":           {ask(Acquire, "a")},
		"2 a state 1 7 marker 99 adopt token 500 fence old":               {ask(Adopt, "a")},
		"2 a state 1 7 marker 99 handoff token 500 fence old":             {ask(Handoff, "a")},
		"2 a state 1 7 marker 99 prolong token 500 fence":                 {ask(Prolong, "a")},
		"3 a b state 0 release token +place unlock token +place":          {ask(Release, "a"), ask(Unlock, "b")},
		"2 a state 0 release  -place":                                     {{Op: Pass, Keys: []string{"a"}, Next: Leave("place")}},
		"4 a b c state 2 7 8 marker 99 peek keys 2 renew token 500 fence": {ask(Peek, "a"), ask(Renew, "b", "c")},
	} {
		c := Call{Questions: questions, State: "state", Marker: "marker", Latest: 99}
		args := c.AppendArgs(nil)
		var words []string
		for _, arg := range args {
			words = append(words, fmt.Sprint(reflect.Indirect(reflect.ValueOf(arg))))
		}
		require.Equal(t, want, strings.Join(words, " "))
		require.Zero(t, testing.AllocsPerRun(10, func() { args = c.AppendArgs(args[:0]) }), want)
	}
}
