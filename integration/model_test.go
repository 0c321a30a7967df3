package integration_test

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha1"
	"encoding/hex"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/peer"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// pair is a real server and its model, with the same data. Their clocks stand still unless the test moves them.
type pair struct {
	t      require.TestingT
	conn   net.Conn
	r      *bufio.Reader
	model  *peer.Server
	own    peer.Session
	ear    *bufio.Reader     // of a connection that is subscribed to two of the channels
	pushed []byte            // messages that the model has sent to the same two channels
	digest map[string]string // of the scripts
}

// The simulator and the tests of the root package use a model of a server. This test shows that the model gives the
// same answers and stores the same data as a real server, whatever the request.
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
		p := &pair{t: rt, conn: conn, r: bufio.NewReader(conn), ear: ear, model: peer.NewServer(), digest: map[string]string{}}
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
	for i := 0; i < 5 && len(unseen) > 0 && !t.Failed(); i++ { // some replies are rare
		rapid.Check(t, agree)
		unseen = slices.DeleteFunc(unseen, func(reply string) bool { return calls[reply] > 0 })
	}
	require.Empty(t, unseen, "no call was answered with these: %v", calls)
}

const stateName = "redlock:node"

var modelKeys = []string{"k1", "k2", "k3"}

// begin empties the server and sets the model's clock to the server's.
func (p *pair) begin() {
	p.ask("FLUSHALL")
	for _, name := range []string{"lock", "mark"} {
		source := lua(p.t, name)
		sum := sha1.Sum([]byte(source))
		p.digest[name] = hex.EncodeToString(sum[:])
		p.both("script", "load", source)
	}
	now := p.now()
	p.model.Rate, p.model.Since = -1, time.Now().Round(0) // by the wall clock alone, to the nanosecond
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
	out, cut := p.model.Execute(&p.own, args, nil)
	require.False(p.t, cut)
	said, err := readReply(bufio.NewReader(strings.NewReader(string(out))))
	require.NoError(p.t, err)
	require.Equal(p.t, real, said, "%q", args)
	return real
}

// ask sends the command to the server.
func (p *pair) ask(args ...string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "*%d\r\n", len(args))
	for _, a := range args {
		fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(a), a)
	}
	_, err := p.conn.Write([]byte(b.String()))
	require.NoError(p.t, err)
	reply, err := readReply(p.r)
	require.NoError(p.t, err)
	return reply
}

// readReply returns a reply as text. Of an error it returns only the first word, because scripts add their position to
// the rest.
func readReply(r *bufio.Reader) (string, error) {
	line, err := r.ReadString('\n')
	if err != nil {
		return "", err
	}
	head := strings.TrimSpace(line[1:])
	n, _ := strconv.Atoi(head)
	switch line[0] {
	case '-':
		return "error " + strings.Fields(head)[0], nil
	case '$':
		if n < 0 {
			return "nil", nil
		}
		text := make([]byte, n+2)
		for at := 0; at < len(text); {
			k, err := r.Read(text[at:])
			if err != nil {
				return "", err
			}
			at += k
		}
		if s := string(text[:n]); !strings.HasPrefix(s, "WRONGTYPE") {
			return strconv.Quote(s), nil
		}
		return "error WRONGTYPE", nil
	case '*':
		all := make([]string, n)
		for i := range all {
			if all[i], err = readReply(r); err != nil {
				return "", err
			}
		}
		return "[" + strings.Join(all, " ") + "]", nil
	}
	return head, nil
}

// compare requires that both hold the same data.
func (p *pair) compare() {
	keys := slices.Clone(modelKeys)
	for _, k := range modelKeys {
		keys = append(keys, "redlock:adopting:"+k)
	}
	for _, k := range keys {
		kind := p.ask("TYPE", k)
		v, ok := p.model.Get(k)
		switch {
		case !ok:
			require.Equal(p.t, "none", kind, k)
		case v.Foreign:
			require.Equal(p.t, "hash", kind, k)
		default:
			require.Equal(p.t, strconv.Quote(v.S), p.ask("GET", k), k)
			left := int64(-1)
			if !v.Expires.IsZero() {
				left = v.Expires.UnixMilli() - p.model.Now().UnixMilli()
			}
			require.Equal(p.t, strconv.FormatInt(left, 10), p.ask("PTTL", k), k)
		}
		if v.S == peer.Reading {
			p.compareReaders(k, v.Readers)
		}
	}
	for _, f := range []string{"marker", "1", "2"} {
		p.both("hget", stateName, f)
	}
	require.Equal(p.t, strconv.Itoa(len(p.model.Fields)), p.ask("HLEN", stateName))
	p.model.Waiting() // drops the queues that have expired
	for _, k := range modelKeys {
		name, places, left := "redlock:queue:"+k, []string{}, int64(-2)
		if q := p.model.Queues[name]; q != nil {
			for who, since := range q.Since {
				places = append(places, since+who)
			}
			slices.Sort(places)
			left = q.Expires.UnixMilli() - p.model.Now().UnixMilli()
		}
		for i, place := range places {
			places[i] = strconv.Quote(place[16:]) + " " + strconv.Quote(place[:16])
		}
		require.Equal(p.t, "["+strings.Join(places, " ")+"]", p.ask("ZRANGE", name, "0", "-1", "WITHSCORES"), k)
		require.Equal(p.t, strconv.FormatInt(left, 10), p.ask("PTTL", name), k)
	}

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

// compareReaders requires that both know the same readers of a key, and that the server will not forget them before the key.
func (p *pair) compareReaders(key string, readers map[string]int64) {
	name, want := "redlock:readers:"+key, []string{}
	for _, token := range slices.SortedFunc(maps.Keys(readers), func(a, b string) int {
		return cmp.Or(cmp.Compare(readers[a], readers[b]), cmp.Compare(a, b))
	}) {
		want = append(want, strconv.Quote(token)+" "+strconv.Quote(strconv.FormatInt(readers[token], 10)))
	}
	require.Equal(p.t, "["+strings.Join(want, " ")+"]", p.ask("ZRANGE", name, "0", "-1", "WITHSCORES"), key)
	if len(want) > 0 {
		list, err := strconv.Atoi(p.ask("PTTL", name))
		require.NoError(p.t, err)
		left, err := strconv.Atoi(p.ask("PTTL", key))
		require.NoError(p.t, err)
		require.Greater(p.t, list, left)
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
		case v.S == peer.Reading && (op == "acquire" || op == "renew" || op == "unlock") && token[0] == '&':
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
	args := append([]string{"evalsha", p.digest["lock"], strconv.Itoa(len(keys) + 1)}, keys...)
	args = append(append(args, stateName, strconv.Itoa(len(counters))), counters...)
	if len(counters) > 0 {
		latest := p.model.Now().Unix() + int64(rapid.SampledFrom([]int{0, 1, 5, 5, 5, 5, 5, 5, -1}).Draw(rt, "latest"))
		args = append(args, p.marker(rt), strconv.FormatInt(latest, 10))
	}
	offer := slices.ContainsFunc(keys, func(k string) bool { v, ok := p.model.Get(k); return ok && peer.IsOffer(v.S) })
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
	return ok && v.S == peer.Reading
}

func (p *pair) mark(rt *rapid.T) []string {
	args := []string{"evalsha", p.digest["mark"], "1", stateName, p.marker(rt), rapid.SampledFrom([]string{"m1", "m2"}).Draw(rt, "new")}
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
		p.ask("DEL", key)
		p.ask("HSET", key, "f", "v")
		p.model.Keys[key] = peer.Value{Foreign: true}
	case "for ever":
		token := rapid.SampledFrom([]string{"ta", "tb", "", "!revoked", "!" + strings.Repeat("other", 5), "1797564678000003@a", strings.Repeat("other", 50)}).Draw(rt, "token")
		p.ask("SET", key, token)
		p.model.Keys[key] = peer.Value{S: token}
	case "like an offer":
		value := place(rt)
		left := rapid.SampledFrom([]int{200, 201}).Draw(rt, "left")
		p.ask("SET", key, value, "PX", strconv.Itoa(left))
		p.model.Keys[key] = peer.Value{S: value, Expires: p.model.Now().Add(time.Duration(left) * time.Millisecond)}
	case "gone":
		p.ask("DEL", key)
		delete(p.model.Keys, key)
	case "counter":
		c := rapid.SampledFrom([]string{"0000000000000001", "0000000000000700", "8999999999999998", "9000000000000000", "5", "00"}).Draw(rt, "counter")
		p.ask("HSET", stateName, "1", c)
		p.model.Fields["1"] = c
	case "no marker":
		p.ask("HDEL", stateName, "marker")
		delete(p.model.Fields, "marker")
	case "marker", "cleared":
		m := map[string]string{"marker": "m1", "cleared": "redlock/2 cleared run=r"}[what]
		p.ask("HSET", stateName, "marker", m)
		p.model.Fields["marker"] = m
	}
}
