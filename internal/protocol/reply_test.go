package protocol

import (
	"slices"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/reason"
	"github.com/stretchr/testify/require"
)

// replyOf is a list as go-redis decodes it, with numbers as int64.
func replyOf(list ...any) []any {
	for i, each := range list {
		if n, ok := each.(int); ok {
			list[i] = int64(n)
		}
	}
	return list
}

func answerTo(o Op, reply any) Answer {
	c := Call{Questions: []*Question{{Op: o, Keys: []string{"a", "b"}, Proposed: 50}}, Marker: "votes"}
	return c.Answer(0, reply)
}

func TestRepliesAreDecoded(t *testing.T) {
	const marker = "redlock/2 n=3 run=r votes"
	for _, c := range []struct {
		op    Op
		reply any
		want  Answer
	}{
		{Acquire, 1, Answer{Kind: Granted, Fence: 50, Micros: 7}},
		{Handoff, 60, Answer{Kind: Granted, Fence: 60, Micros: 7}},
		{Acquire, -1, Answer{Kind: TooLate, Why: reasonLate}},
		{Acquire, -3, Answer{Fence: fence.Max + 1}},
		{Acquire, 0, unexpected},
		{Acquire, marker, Answer{Kind: NoVote, Why: Marker(marker).UnguardedError()}},
		{Acquire, replyOf(2, 1000, "t"), Answer{Kind: Denied, Key: 1, Left: time.Second, Owner: "t"}},
		{Acquire, replyOf(1, -1, "t", "NOPERM"), Answer{Kind: Denied, Left: -1, Owner: "t", NoQueues: true}},
		{Adopt, replyOf(1, -2, "", 0), Answer{Kind: Denied, Left: -1, Try: TryNone}},
		{Adopt, replyOf(1, 0, "t", 1), Answer{Kind: Denied, Owner: "t", Try: TryOpen}},
		{Prolong, -2, Answer{Kind: NoVote}},
		{Renew, 0, Answer{Kind: Denied, Key: -1, Left: -1}},
		{Renew, 1, Answer{Kind: Granted, Micros: 7}},
		{Renew, 2, Answer{Kind: Refilled, Why: reasonGone}},
		{Renew, 3, Answer{Kind: NoVoteOurs, Micros: 7}},
		{Renew, 4, Answer{Kind: Denied, Key: -1, Left: -1, Revoked: true}},
		{Renew, 5, unexpected},
		{Renew, marker, Failed(Marker(marker).UnguardedError())},
		{Release, 0, Answer{Kind: Granted}},
		{Release, 1, unexpected},
		{Release, "OOM", Failed(reason.Server("OOM"))},
		{Pass, -1, Answer{Kind: Granted, NoQueues: true}},
		{Unlock, replyOf(0, 0, "votes"), Answer{Kind: Granted, Absent: true}},
		{Unlock, replyOf(0, 4, "votes"), Answer{Kind: Granted, Absent: true, Revoked: true}},
		{Unlock, replyOf(0, 0, "restarted"), Answer{Kind: Granted}},
		{Unlock, replyOf(0, 4, "restarted"), Answer{Kind: Granted, Absent: true, Revoked: true}},
		{Peek, replyOf(-2, 999), Answer{Kind: Granted, TTLs: []time.Duration{0, time.Second}}},
		{Peek, replyOf(-1, 0), Answer{Kind: Granted, TTLs: []time.Duration{clock.Forever, time.Millisecond}}},
		{Peek, replyOf(-2, replyOf(99, "0000000000000001@w")),
			Answer{Kind: Granted, TTLs: []time.Duration{0, time.Second / 10}, Offers: map[int]Place{1: "0000000000000001@w"}}},
		{Peek, replyOf(-2, replyOf(99, "a token")), unexpected},
	} {
		require.Equal(t, c.want, answerTo(c.op, replyOf(7, c.reply)), "%v: %v", c.op, c.reply)
	}
}

func TestAGrantWithAnImpossibleTimeIsNoAnswer(t *testing.T) {
	for _, op := range []Op{Acquire, Renew} {
		require.Equal(t, unexpected, answerTo(op, int64(MaxMicros+1)), op)
	}
}

func TestTheTimeAloneGrantsASingleQuestion(t *testing.T) {
	require.Equal(t, Answer{Kind: Granted, Fence: 50, Micros: 7}, answerTo(Acquire, int64(7)))
	require.Equal(t, Answer{Kind: Granted}, answerTo(Unlock, int64(0)))
	two := Call{Questions: []*Question{{Op: Renew}, {Op: Renew}}}
	require.Equal(t, unexpected, two.Answer(0, int64(7)))
}

// No reply makes Answer panic, grant what was not granted, or return a number that its callers
// cannot use.
func FuzzAnswer(f *testing.F) {
	f.Add(int64(1), int64(1), "votes")
	f.Add(int64(-1), int64(-1<<63), "redlock/")
	f.Add(int64(3), int64(1<<63-1), "")
	f.Add(int64(MaxMicros+1), int64(1), "x")
	f.Fuzz(func(t *testing.T, a, b int64, text string) {
		shapes := []any{a, text, nil, []any{}, []any{nil}, []any{a, b}, []any{a, text}, []any{a, b, a}, []any{a, b, text}, []any{a, b, text, []any{}}}
		for o := range Op(len(opNames)) {
			for _, shape := range shapes {
				v := answerTo(o, []any{b, shape})
				if _, isNumber := shape.(int64); v.Kind == Granted && !isNumber {
					require.Contains(t, []Op{Peek, Unlock}, o, shape)
				}
				requireUsable(t, o, v)
				requireUsable(t, o, answerTo(o, shape))
			}
		}
	})
}

func requireUsable(t *testing.T, o Op, v Answer) {
	switch {
	case v.Kind == Granted && o.Acquires():
		require.True(t, v.Fence > 0 && v.Fence <= fence.Max && v.Micros > 0 && v.Micros <= MaxMicros, v)
	case v.Kind == Denied && o.Acquires():
		require.True(t, v.Key >= 0 && v.Key < 2 && v.Left >= -1 && v.Left <= clock.Forever, v)
	case v.Kind == Granted && o == Peek:
		require.True(t, len(v.TTLs) == 2 && slices.Min(v.TTLs) >= 0, v)
	}
}
