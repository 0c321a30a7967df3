package transcript

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock/redlock/internal/protocol"
)

const stateKey = "redlock:node"

// Session sends requests to one server. It spells out the wire format itself, so that a change in
// package protocol fails the transcripts.
type Session struct {
	Caller *redis.Client // calls the scripts; at first the client that also reads the keys
	Form   Form

	t        *testing.T
	c        *redis.Client
	sub      *redis.PubSub
	channels []string

	shortcuts int // bulk calls that were answered with the time alone

	began     time.Time
	unoffered time.Time // when the server was last known to have no offer
	// stalled says that an offer may have expired, or a request's last second may have passed on
	// its way.
	stalled bool
}

// Form is how a session writes its calls of the lock script. The results must not depend on it.
type Form string

// The forms.
const (
	Alone   Form = "alone"
	Batched Form = "batched" // each call has a request without effect before and after the others
	Bulk    Form = "bulk"    // a call has the short form of bulk.lua wherever that can express it
)

// Forms has all of them.
var Forms = []Form{Alone, Batched, Bulk}

// NewSession flushes the server and loads the scripts. The caller calls Close.
func NewSession(t *testing.T, c *redis.Client) *Session {
	require.NoError(t, c.FlushAll(t.Context()).Err())
	for _, script := range []*protocol.Script{protocol.LockScript(), protocol.MarkScript(), protocol.RevokeScript()} {
		digest, err := c.ScriptLoad(t.Context(), script.Source).Result()
		require.NoError(t, err)
		require.Equal(t, script.Digest, digest)
	}
	return &Session{Caller: c, t: t, c: c, began: time.Now(), unoffered: time.Now()}
}

// Close leaves the server without keys and subscribers.
func (s *Session) Close() {
	if s.sub != nil {
		require.NoError(s.t, s.sub.Unsubscribe(s.t.Context(), s.channels...))
		// The server may notice a closed connection only after the next session has begun.
		s.awaitChannels(0)
		_ = s.sub.Close()
	}
	require.NoError(s.t, s.c.FlushAll(s.t.Context()).Err())
}

// Subscribe makes the session listen as waiting processes do. It may be called once.
func (s *Session) Subscribe(channels ...string) {
	s.sub, s.channels = s.c.Subscribe(s.t.Context(), channels...), channels
	s.awaitChannels(len(channels))
}

// command sends a Redis command. SLEEP waits for some milliseconds instead.
func (s *Session) command(args []string) {
	switch args[0] {
	case "SUBSCRIBE":
		s.Subscribe(args[1:]...)
	case "SLEEP":
		time.Sleep(time.Duration(s.number(args[1])) * time.Millisecond)
	default:
		require.NoError(s.t, s.c.Do(s.t.Context(), anys(args)...).Err())
	}
}

// Do makes one call of a script. It returns the reply to each request, and what has changed. In a
// transcript, "+ " adds a request to the call of the line before. A request is one of these, with
// the defaults shown:
//
//	acquire KEY,KEY... TOKEN ttl=10000 fence=#700 stripes=7,7... place=
//	adopt, handoff, follow   the same, with from= instead of place=
//	renew, prolong           the same without place=, and with ttl=20000
//	release, unlock KEY,KEY... TOKEN action=
//	peek KEY,KEY...
//	mark, revoke KEY,KEY... ARGUMENT...
//
// The first request also gives the expected marker= of the call, and its last=60 second, counted
// from now.
func (s *Session) Do(requests ...string) (replies, changes []string) {
	before := s.snapshot()
	first := words(requests[0])
	if script, ok := map[string]*protocol.Script{"mark": protocol.MarkScript(), "revoke": protocol.RevokeScript()}[first[0]]; ok {
		replies = []string{formatReply(first[0], s.eval(script, strings.Split(first[1], ","), first[2:]))}
	} else {
		replies = s.lock(requests)
	}
	return replies, append(s.snapshot().since(before), s.messages()...)
}

// request is one request to the lock script.
type request struct {
	op                  string
	keys, stripes, args []string
	options             map[string]string
}

var arguments = map[string]string{
	"acquire": "token ttl fence place", "adopt": "token ttl fence from", "handoff": "token ttl fence from", "follow": "token ttl fence from",
	"renew": "token ttl fence", "prolong": "token ttl fence", "lengthen": "token ttl fence", "hold": "token ttl fence",
	"shorten": "token ttl fence serial", "release": "token action", "unlock": "token action", "peek": "",
}

func (s *Session) parse(line string) request {
	w := words(line)
	require.Contains(s.t, arguments, w[0])
	r := request{op: w[0], keys: strings.Split(w[1], ","), args: []string{w[0]}}
	r.options = map[string]string{"ttl": "10000", "fence": "0000000000000700", "stripes": strings.Repeat(",7", len(r.keys))[1:], "last": "60"}
	if slices.Contains([]string{"renew", "prolong", "lengthen", "hold"}, r.op) {
		r.options["ttl"] = "20000"
	}
	for i, option := range w[2:] {
		name, value, _ := strings.Cut(option, "=")
		if i == 0 {
			name, value = "token", option
		}
		require.Contains(s.t, strings.Fields(arguments[r.op]+" stripes marker last"), name, line)
		r.options[name] = value
	}
	if len(r.keys) > 1 {
		r.args = []string{"keys", strconv.Itoa(len(r.keys)), r.op}
	}
	for name := range strings.FieldsSeq(arguments[r.op]) {
		r.args = append(r.args, r.options[name])
		if name == "fence" {
			r.stripes = strings.Split(r.options["stripes"], ",")
		}
	}
	return r
}

// lock calls the lock script, and checks the frame of its reply.
func (s *Session) lock(lines []string) (replies []string) {
	options := s.parse(lines[0]).options
	if s.Form == Batched {
		idle := []string{"release nothing nobody"}
		lines = slices.Concat(idle, lines, idle)
	}
	var requests []request
	var ops, keys, stripes, args []string
	for _, line := range lines {
		r := s.parse(line)
		requests = append(requests, r)
		ops, keys, stripes, args = append(ops, r.op), append(keys, r.keys...), append(stripes, r.stripes...), append(args, r.args...)
	}
	isBulk := s.Form == Bulk && fitBulk(requests)
	if isBulk {
		args = bulkArgs(requests)
	}
	sent := s.now()
	last := sent.Unix() + s.number(options["last"])
	head := []string{strconv.Itoa(len(stripes))}
	if stripes != nil {
		head = slices.Concat(head, stripes, []string{options["marker"], fmt.Sprint(last)})
	}
	reply := s.eval(protocol.LockScript(), append(keys, stateKey), append(head, args...))
	s.stalled = s.stalled || sent.Unix() == last && s.now().Unix() > last
	// The note of a shorten lasts for whole seconds.
	s.stalled = s.stalled || slices.Contains(ops, "shorten") && s.now().Unix() > sent.Unix()

	usual := int64(min(len(stripes), 1))
	list, isList := reply.([]any)
	if !isList {
		list = append([]any{reply}, slices.Repeat([]any{usual}, len(lines))...)
	}
	require.Len(s.t, list, 1+len(lines))
	if !isBulk {
		require.Equal(s.t, len(lines) > 1 || list[1] != usual, isList, "the usual reply to a single request is the time alone")
	} else if !isList {
		s.shortcuts++
	}
	require.InDelta(s.t, usual*sent.UnixMicro(), list[0], float64(usual*time.Minute.Microseconds()), "the server's time, or 0")
	for i, op := range ops {
		replies = append(replies, formatReply(op, list[i+1]))
	}
	if s.Form == Batched {
		require.Contains(s.t, []string{"0 released", "-1 no queues"}, replies[0])
		require.Equal(s.t, replies[0], replies[len(replies)-1])
		return replies[1 : len(replies)-1]
	}
	return replies
}

func (s *Session) eval(script *protocol.Script, keys, args []string) any {
	reply, err := s.Caller.EvalSha(s.t.Context(), script.Digest, keys, anys(args)...).Result()
	require.NoError(s.t, err)
	return reply
}

func (s *Session) now() time.Time {
	now, err := s.c.Time(s.t.Context()).Result()
	require.NoError(s.t, err)
	return now
}

func (s *Session) number(text string) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	require.NoError(s.t, err)
	return n
}

func anys(texts []string) (all []any) {
	for _, text := range texts {
		all = append(all, text)
	}
	return all
}
