package scripts

import (
	"bufio"
	"bytes"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/resp"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// pair is a real server and its model, with the same data. Their clocks stand still unless the test
// moves them.
type pair struct {
	t      require.TestingT
	conn   net.Conn
	r      *bufio.Reader
	model  *peer.Server
	own    peer.Session
	ear    *bufio.Reader // of a connection that is subscribed to two of the channels
	pushed []byte        // messages that the model has sent to the same two channels
}

// The simulator and the tests in virtual time use a fake server, with other commands and another
// Lua interpreter. It must give the same answers and store the same data as a real one, whatever
// the request.
func TestTheModelServerDoesWhatARealOneDoes(t *testing.T) {
	set := servers.Start(t, 1, servers.WithClock(), servers.WithProvider(servers.Processes))
	server := set.Server(0)
	if server.RedisVersion() >= 800 {
		servers.Differs(t, "a key may be gone a millisecond early, which `WithDrift` allows for by default")
	}
	server.ClockRate(-1)
	for stopped, i := server.Client().Time(bg).Val(), 0; i < 100; i++ {
		if !server.Client().Time(bg).Val().Equal(stopped) {
			servers.Differs(t, "one test needs a clock that can be stopped")
		}
	}
	conn, err := net.Dial("tcp", server.Addr())
	require.NoError(t, err)
	defer func() { _ = conn.Close() }()
	ear := subscribed(t, server.Addr())
	calls := map[string]int{}
	agree := func(rt *rapid.T) {
		p := &pair{t: rt, conn: conn, r: bufio.NewReader(conn), ear: ear, model: peer.NewServer()}
		p.begin()
		for range rapid.IntRange(1, 100).Draw(rt, "steps") {
			switch what := rapid.SampledFrom([]string{"call", "call", "call", "call", "call", "call", "mark", "clock", "data"}).Draw(rt, "what"); what {
			case "call":
				p.call(rt, calls)
			case "mark":
				p.both(p.mark(rt)...)
			case "clock":
				d := time.Duration(rapid.SampledFrom([]int{1, 4, 5, 6, 19, 20, 21, 199, 200, 201, 300, 999, 1000, 1001, 600_000}).Draw(rt, "ms")) * time.Millisecond
				server.StepClock(d)
				p.model.Step(d)
			case "data":
				p.data(rt)
			}
			p.compare()
		}
	}
	unseen := []string{"granted", "granted with another fence", "denied", "late", "not steady", "marker", "used up", "WRONGTYPE", "1", "2", "3", "0", "-2", "missing", "took an offer", "denied by an offer", "denied by a reader", "one more reader", "adopted", "not adopted", "prolonged", "not prolonged", "unlocked", "absent"}
	for i := 0; i < 50 && len(unseen) > 0 && !t.Failed(); i++ { // some replies are rare
		rapid.Check(t, agree)
		unseen = slices.DeleteFunc(unseen, func(reply string) bool { return calls[reply] > 0 })
	}
	require.Empty(t, unseen, "no call was answered with these: %v", calls)
}

// A mistake in a script must have the same effect on the fake server as on a real one.
func TestTheModelServerConvertsLuaValuesAsARealOneDoes(t *testing.T) {
	conn, err := net.Dial("tcp", servers.Start(t, 1).Server(0).Addr())
	require.NoError(t, err)
	defer func() { _ = conn.Close() }()
	p := &pair{t: t, conn: conn, r: bufio.NewReader(conn), model: peer.NewServer()}
	for _, source := range []string{
		`return {3.9, -3.9, 9e15, true, false, {ok = 'A'}, {err = 'ERR b'}, nil, 'lost'}`,
		`return {redis.call('GET', KEYS[1]) == false, redis.call('SET', KEYS[1], 9e15).ok, redis.call('GET', KEYS[1])}`,
		`return {type(redis.pcall('HGET', KEYS[1], 'f').err), type(redis.pcall('SET', KEYS[1], false).err)}`,
		`return {redis.sha1hex('a'), string.byte('ab', -1), string.byte('ab')}`,
		`redis.call('SET', KEYS[1], 'v', 'PX', 0) return 1`,
		`return misspelt`,
		`undeclared = 1`,
	} {
		p.both("evalsha", strings.Trim(p.both("script", "load", source), `"`), "1", "k")
	}
}

const stateName = "redlock:node"

var modelKeys = []string{"k1", "k2", "k3"}

// begin empties the server and sets the model's clock to the server's.
func (p *pair) begin() {
	p.ask("FLUSHALL")
	p.both("script", "load", protocol.LockScript().Source)
	p.both("script", "load", protocol.MarkScript().Source)
	now := p.now()
	// The model goes by the wall clock alone, to the nanosecond.
	p.model.Rate, p.model.Since = -1, time.Now().Round(0)
	p.model.Clock = now.Sub(p.model.Since)
	session := &peer.Session{Push: func(b []byte) { p.pushed = append(p.pushed, b...) }}
	p.model.Execute(session, append([]string{"subscribe"}, heardChannels...), nil)
	require.Equal(p.t, now.UnixMicro(), p.model.Now().UnixMicro())
}

func (p *pair) now() time.Time {
	parts := strings.Fields(strings.NewReplacer("[", "", "]", "", `"`, "").Replace(p.ask("TIME")))
	seconds, err := strconv.ParseInt(parts[0], 10, 64)
	require.NoError(p.t, err)
	micros, err := strconv.ParseInt(parts[1], 10, 64)
	require.NoError(p.t, err)
	return time.Unix(seconds, micros*1000)
}

// both sends the command to both and requires the same answer.
func (p *pair) both(args ...string) string {
	real := p.ask(args...)
	require.Equal(p.t, real, p.askModel(args...), "%q", args)
	return real
}

// pipeline is both for several commands in one round trip.
func (p *pair) pipeline(commands [][]string) {
	var out []byte
	for _, args := range commands {
		out = resp.AppendCommand(out, args...)
	}
	_, err := p.conn.Write(out)
	require.NoError(p.t, err)
	replies := make([]string, len(commands))
	for i := range replies { // all of them, so that none is left for the next schedule
		replies[i], err = readReply(p.r)
		require.NoError(p.t, err)
	}
	for i, args := range commands {
		require.Equal(p.t, replies[i], p.askModel(args...), "%q", args)
	}
}

func (p *pair) askModel(args ...string) string {
	out, cut := p.model.Execute(&p.own, args, nil)
	require.False(p.t, cut)
	reply, err := readReply(bufio.NewReader(bytes.NewReader(out)))
	require.NoError(p.t, err)
	return reply
}

// ask sends the command to the server.
func (p *pair) ask(args ...string) string {
	_, err := p.conn.Write(resp.AppendCommand(nil, args...))
	require.NoError(p.t, err)
	reply, err := readReply(p.r)
	require.NoError(p.t, err)
	return reply
}

func readReply(r *bufio.Reader) (string, error) {
	v, err := resp.Read(r)
	return replyText(v), err
}

// replyText returns only the first word of an error, because scripts add their position to the
// rest.
func replyText(v resp.Value) string {
	switch {
	case v.Kind == resp.Error, strings.HasPrefix(v.Text, "WRONGTYPE"):
		return "error " + strings.Fields(v.Text)[0]
	case v.Kind == resp.Bulk:
		return strconv.Quote(v.Text)
	case v.Kind == resp.Array:
		all := make([]string, len(v.Elems))
		for i, e := range v.Elems {
			all[i] = replyText(e)
		}
		return fmt.Sprint(all)
	}
	return v.Text
}

// compare requires that both hold the same data, and that they will not forget a key's readers
// before the key.
func (p *pair) compare() {
	reads := [][]string{{"HMGET", stateName, "marker", "1", "2"}}
	for _, k := range modelKeys {
		for _, name := range []string{k, "redlock:adopting:" + k, "redlock:queue:" + k, "redlock:readers:" + k} {
			reads = append(reads, []string{"PTTL", name})
			if p.askModel("PTTL", name) != "-2" {
				reads = append(reads, []string{"TYPE", name}, []string{"GET", name}, []string{"ZRANGE", name, "0", "-1", "WITHSCORES"})
			}
		}
		if p.reads(k) {
			require.Greater(p.t, p.model.Keys["redlock:readers:"+k].Expires, p.model.Keys[k].Expires)
		}
	}
	p.pipeline(reads)
	require.Equal(p.t, strconv.Itoa(len(p.model.Fields)), p.ask("HLEN", stateName))

	// Both have sent the same messages to their subscribers.
	sent := bufio.NewReader(bytes.NewReader(p.pushed))
	p.pushed = nil
	for {
		want, err := readReply(sent)
		if err != nil {
			break
		}
		got, err := readReply(p.ear)
		require.NoError(p.t, err)
		require.Equal(p.t, want, got)
	}
}

// Two of the waiting processes are subscribed.
var heardChannels = []string{"redlock:turn:@a", "redlock:turn:@b"}

func place(rt *rapid.T) string {
	return rapid.SampledFrom([]string{"1797564678000001", "1797564678000002", "1797564678000003"}).Draw(rt, "since") +
		rapid.SampledFrom([]string{"@a", "@a&", "@b", "@b&", "@b/1", "@dead", "@dead&"}).Draw(rt, "name")
}

// next draws the argument of a release that says what happens next.
func next(rt *rapid.T) string {
	mode := rapid.SampledFrom([]string{"", "=", "-", "+", ">"}).Draw(rt, "next")
	if mode != "" {
		mode += place(rt)
	}
	return mode
}

// maybe draws the place of an acquire, or "" for none.
func maybe(rt *rapid.T) string {
	if rapid.IntRange(0, 3).Draw(rt, "waits") == 0 {
		return ""
	}
	return place(rt)
}

// subscribed returns a connection that is subscribed to both channels.
func subscribed(t *testing.T, addr string) *bufio.Reader {
	conn, err := net.Dial("tcp", addr)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	require.NoError(t, conn.SetReadDeadline(time.Now().Add(10*time.Minute)))
	_, err = fmt.Fprintf(conn, "SUBSCRIBE %s\r\n", strings.Join(heardChannels, " "))
	require.NoError(t, err)
	r := bufio.NewReader(conn)
	for range heardChannels {
		_, err = readReply(r)
		require.NoError(t, err)
	}
	return r
}

// request draws one request of a call. counters are the counters of its keys, if it needs any.
func (p *pair) request(rt *rapid.T) (op string, keys, counters, args []string) {
	op = rapid.SampledFrom([]string{"acquire", "acquire", "acquire", "adopt", "adopt", "handoff", "renew", "renew", "prolong", "release", "unlock", "peek"}).Draw(rt, "op")
	keys = some(rt, modelKeys, "keys")
	token := rapid.SampledFrom([]string{"ta", "tb", "&ra", "&rb", "&rc"}).Draw(rt, "token")
	// Chance alone would seldom let an owner ask again, or a reader meet another.
	for _, k := range some(rt, modelKeys, "owned") {
		v, _ := p.model.Get(k)
		switch {
		case v.S == protocol.SharedValue && (op == "acquire" || op == "renew" || op == "unlock") && token[0] == '&':
			keys = []string{k}
		case strings.HasPrefix(v.S, "t") && op != "acquire" && op != "adopt" && rapid.IntRange(0, 3).Draw(rt, "owner") < 3:
			keys, token = []string{k}, v.S
		}
	}
	if op == "adopt" || op == "handoff" || op == "prolong" {
		token = strings.TrimPrefix(token, "&") // they are not for readers
	}
	if token[0] == '&' {
		keys = keys[:1]
	}
	if len(keys) > 1 {
		args = []string{"keys", strconv.Itoa(len(keys))}
	}
	switch op {
	case "release":
		if token[0] != '&' && rapid.IntRange(0, 2).Draw(rt, "gives back") == 0 {
			return op, keys, nil, append(args, op, token, "<"+p.from(rt, keys))
		}
		return op, keys, nil, append(args, op, token, next(rt))
	case "unlock":
		return op, keys, nil, append(args, op, token, next(rt))
	case "peek":
		return op, keys, nil, append(args, op)
	}
	for range keys {
		counters = append(counters, rapid.SampledFrom([]string{"1", "2"}).Draw(rt, "counter"))
	}
	ttl := rapid.SampledFrom([]string{"1", "5", "20", "1000", "5000"}).Draw(rt, "ttl")
	fence := rapid.SampledFrom([]string{"0000000000000000", "0000000000000005", "0000000000000700", "0000000000000701", "0000000000000701", "0000000000000701", "8999999999999999"}).Draw(rt, "fence")
	args = append(args, op, token, ttl, fence)
	switch op {
	case "acquire":
		args = append(args, maybe(rt))
	case "adopt", "handoff":
		args = append(args, p.from(rt, keys))
	}
	return op, keys, counters, args
}

// from draws the token from which keys are taken: mostly the one that the first of them holds.
func (p *pair) from(rt *rapid.T, keys []string) string {
	if try, ok := p.model.Get("redlock:adopting:" + keys[0]); ok && rapid.Bool().Draw(rt, "tried") {
		return try.S[1:]
	}
	if v, ok := p.model.Get(keys[0]); ok && strings.HasPrefix(v.S, "t") && rapid.IntRange(0, 3).Draw(rt, "right") > 0 {
		return v.S
	}
	return rapid.SampledFrom([]string{"ta", "tb"}).Draw(rt, "from")
}

// marker draws a marker: mostly the one that the server has.
func (p *pair) marker(rt *rapid.T) string {
	there := p.model.Fields["marker"]
	return rapid.SampledFrom([]string{there, there, there, "", "m1", "m2"}).Draw(rt, "marker")
}

// some draws keys or stripes.
func some(rt *rapid.T, from []string, name string) []string {
	all := slices.Clone(from)
	return rapid.Permutation(all).Draw(rt, name)[:rapid.IntRange(1, len(all)).Draw(rt, "how many")]
}

// call sends one request or several.
func (p *pair) call(rt *rapid.T, calls map[string]int) {
	var keys, counters, requests []string
	n, op := rapid.SampledFrom([]int{1, 1, 1, 1, 2, 5}).Draw(rt, "requests"), ""
	for range n {
		o, k, c, r := p.request(rt)
		op, keys, counters, requests = o, append(keys, k...), append(counters, c...), append(requests, r...)
	}
	args := append([]string{"evalsha", protocol.LockScript().Digest, strconv.Itoa(len(keys) + 1)}, keys...)
	args = append(append(args, stateName, strconv.Itoa(len(counters))), counters...)
	if len(counters) > 0 {
		latest := p.model.Now().Unix() + int64(rapid.SampledFrom([]int{0, 1, 5, 5, 5, 5, 5, 5, -1}).Draw(rt, "latest"))
		args = append(args, p.marker(rt), strconv.FormatInt(latest, 10))
	}
	offer := slices.ContainsFunc(keys, func(k string) bool { v, ok := p.model.Get(k); return ok && protocol.IsOffer(v.S) })
	reading := p.reads(keys[0])
	reply := p.both(append(args, requests...)...)
	if reading && p.reads(keys[0]) && slices.Contains(requests, "acquire") && strings.HasPrefix(requests[1], "&") && !strings.HasPrefix(reply, "[") {
		calls["one more reader"]++
	}
	if n > 1 || op == "release" || op == "handoff" {
		return
	}
	_, reply, isList := strings.Cut(strings.TrimSuffix(reply, "]"), " ") // after the time
	switch {
	case !isList && op == "unlock":
		calls["unlocked"]++
	case op == "unlock":
		calls["absent"]++
	case !isList && op == "renew":
		calls["1"]++
	case !isList && op == "adopt":
		calls["adopted"]++
	case !isList && op == "prolong":
		calls["prolonged"]++
	case !isList:
		calls["granted"]++
		if offer {
			calls["took an offer"]++
		}
	case op == "peek":
		if strings.Contains(reply, "-2") {
			calls["missing"]++
		}
	case reply == "error WRONGTYPE":
		calls["WRONGTYPE"]++
	case reply == "-1":
		calls["late"]++
	case reply[0] == '"':
		calls["marker"]++
	case op == "renew":
		calls[reply]++
	case reply == "-2":
		calls["not steady"]++
	case reply == "-3":
		calls["used up"]++
	case op == "adopt" && reply[0] >= '0' && reply[0] <= '9':
		calls["adopted"]++ // with another fence
	case op == "adopt":
		calls["not adopted"]++
	case op == "prolong":
		calls["not prolonged"]++
	case reply[0] == '[':
		calls["denied"]++
		switch {
		case strings.Contains(reply, "@"):
			calls["denied by an offer"]++
		case strings.Contains(reply, "&"):
			calls["denied by a reader"]++
		}
	default:
		calls["granted with another fence"]++
		if offer {
			calls["took an offer"]++
		}
	}
}

// reads returns whether readers have a key.
func (p *pair) reads(key string) bool {
	v, ok := p.model.Get(key)
	return ok && v.S == protocol.SharedValue
}

func (p *pair) mark(rt *rapid.T) []string {
	args := []string{"evalsha", protocol.MarkScript().Digest, "1", stateName, p.marker(rt), rapid.SampledFrom([]string{"m1", "m2"}).Draw(rt, "new")}
	if rapid.Bool().Draw(rt, "heals") {
		args = append(args, "1", "0000000000000600", "2", "0000000000000800")
	}
	return args
}

// data changes something in both, without the scripts.
func (p *pair) data(rt *rapid.T) {
	key := rapid.SampledFrom(modelKeys).Draw(rt, "key")
	switch what := rapid.SampledFrom([]string{"foreign", "for ever", "like an offer", "like an offer", "like an offer", "gone", "counter", "no marker", "marker", "cleared"}).Draw(rt, "data"); what {
	case "foreign":
		p.both("DEL", key)
		p.both("HSET", key, "f", "v")
	case "for ever":
		token := rapid.SampledFrom([]string{"ta", "tb", "", "!revoked", "!" + strings.Repeat("other", 5), "1797564678000003@a", strings.Repeat("other", 50)}).Draw(rt, "token")
		p.both("SET", key, token)
	case "like an offer":
		value := place(rt)
		left := rapid.SampledFrom([]int{200, 201}).Draw(rt, "left")
		p.both("SET", key, value, "PX", strconv.Itoa(left))
	case "gone":
		p.both("DEL", key)
	case "counter":
		c := rapid.SampledFrom([]string{"0000000000000001", "0000000000000700", "8999999999999998", "9000000000000000", "5", "00"}).Draw(rt, "counter")
		p.both("HSET", stateName, "1", c)
	case "no marker":
		p.both("HDEL", stateName, "marker")
	case "marker", "cleared":
		m := map[string]string{"marker": "m1", "cleared": "redlock/2 cleared run=r"}[what]
		p.both("HSET", stateName, "marker", m)
	}
}
