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

func TestBulkArguments(t *testing.T) {
	ask := func(o Op, n string, place Place) *Question {
		return &Question{Op: o, Keys: []string{"k" + n}, Stripes: []string{n}, Token: "t" + n, Millis: 500, Fence: "f" + n, Place: place}
	}
	for want, questions := range map[string][]*Question{
		"3|k1|k2|state|2|1|2|marker|99|acquires|500| 17@ann |t1|f1|t2|f2": {ask(Acquire, "1", NoPlace), ask(Acquire, "2", "17@ann")},
		"3|k1|k2|state|0|unlocks|t1|t2":                                   {ask(Unlock, "1", NoPlace), ask(Unlock, "2", NoPlace)},
	} {
		c := Call{Questions: questions, State: "state", Marker: "marker", Latest: 99, Bulk: true}
		args := c.AppendArgs(c.AppendArgs(nil)[:0]) // a call is used again
		var words []string
		for _, arg := range args {
			if text, ok := arg.(*[]byte); ok {
				arg = string(*text)
			}
			words = append(words, fmt.Sprint(reflect.Indirect(reflect.ValueOf(arg))))
		}
		require.Equal(t, want, strings.Join(words, "|"))
		require.Zero(t, testing.AllocsPerRun(10, func() { args = c.AppendArgs(args[:0]) }), want)
	}
}

func TestOnlyPlainRequestsOfOneKindShareABulkCall(t *testing.T) {
	for name, c := range map[string]struct {
		op     Op
		change func(*Question)
		shares bool
	}{
		"acquires":             {Acquire, func(q *Question) { q.Place = "17@ann" }, true},
		"unlocks":              {Unlock, func(q *Question) { q.Millis++ }, true},
		"renewals":             {Renew, func(*Question) {}, false},
		"releases":             {Release, func(*Question) {}, false},
		"two kinds":            {Unlock, func(q *Question) { q.Op = Acquire }, false},
		"two TTLs":             {Acquire, func(q *Question) { q.Millis++ }, false},
		"several keys":         {Acquire, func(q *Question) { q.Keys = []string{"a", "b"} }, false},
		"a reader":             {Acquire, func(q *Question) { q.Token = ReaderMark + q.Token }, false},
		"a caller that queues": {Acquire, func(q *Question) { q.Place = Place("17@ann").As(Fair) }, false},
		"an action":            {Unlock, func(q *Question) { q.Next = Leave("17@ann") }, false},
		"no token":             {Unlock, func(q *Question) { q.Token = "" }, false},
	} {
		plain := Question{Op: c.op, Keys: []string{"a"}, Token: "token", Millis: 500}
		other := plain
		c.change(&other)
		require.Equal(t, c.shares, plain.SharesBulkWith(&other), name)
		require.Equal(t, c.shares, other.SharesBulkWith(&plain), name)
	}
}
