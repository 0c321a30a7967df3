// Package peer models one Redis server as far as this library uses Redis. It has the commands that the library sends, its scripts
// rewritten in Go, and a clock that can be set. The tests of the root package and the simulator use it. The tests in integration/ show
// that a real server answers alike.
package peer

import (
	"crypto/fips140"
	"crypto/rand"
	"crypto/sha1"
	"encoding/hex"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Server is the data and the process of one server. Its user decides how commands reach it.
type Server struct {
	Mu sync.Mutex // guards the fields below; Do holds it

	Keys    map[string]Value
	Fields  map[string]string // of the hash with the marker and the counters
	Scripts map[string]string // name by digest

	Run      string            // run id, new with every start
	Promoted string            // master_replid2: new with every promotion, zeros before
	Info     map[string]string // fields of INFO that replace or extend the usual ones
	Counts   map[string]int    // commands and scripts that were called

	Deserted bool // its replicas acknowledge nothing new, but INFO shows no lag: an old master that wakes from a freeze
	stream   stream

	Clock time.Duration // added to the time
	Rate  float64       // how much faster than true time the clock runs, as a share
	Since time.Time     // when the clock began to run at Rate

	Queues      map[string]*Queue            // the callers that wait, by the name of the sorted set
	Subscribers map[string]map[*Session]bool // by channel
	Mute        bool                         // messages are lost
	replicas    []*Server                    // they pass on its messages

	Errs      map[string]string // error replies, by command or script; "queue": for the queue commands inside scripts
	Raw       map[string]string // raw replies
	Forbidden string            // a key that our user may not use: a call with it is refused as a whole
	Drop      string            // cut the connection instead of sending the next reply to this command

	// Voted is called for every vote for a token, with Mu held. It gets the counters of the token's keys, the TTL, and the fence that a
	// grant answered; 0 if the keys were still ours.
	Voted func(token string, stripes []string, ttl time.Duration, fence uint64)
	// Released is called for every token that gives a key back, with Mu held.
	Released func(token string)
	// Renewed is called for every renewal while the server has no vote, with Mu held.
	Renewed func(token string, ttl time.Duration)
}

// Value is the value of a key.
type Value struct {
	S       string
	Foreign bool      // a hash, say
	Expires time.Time // by the server's clock; zero: never

	// Readers are the tokens that share the key, with the millisecond in which each ends. Copies of the value share the map, so it must
	// not change.
	Readers map[string]int64
}

// NewServer returns an empty server.
func NewServer() *Server {
	return &Server{Keys: map[string]Value{}, Fields: map[string]string{}, Scripts: map[string]string{}, Info: map[string]string{},
		Queues: map[string]*Queue{}, Subscribers: map[string]map[*Session]bool{}, Counts: map[string]int{}, Errs: map[string]string{}, Raw: map[string]string{}, Run: newRun(), Promoted: strings.Repeat("0", 40)}
}

func newRun() string {
	var bits [20]byte
	_, _ = rand.Read(bits[:])
	return hex.EncodeToString(bits[:])
}

// Do calls f with Mu held, to change the server or to read it.
func (s *Server) Do(f func()) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	f()
}

// Now returns the server's time. s.Mu must be held.
func (s *Server) Now() time.Time {
	now := time.Now()
	if s.Rate != 0 {
		return now.Add(s.Clock + time.Duration(s.Rate*float64(now.Sub(s.Since))))
	}
	return now.Add(s.Clock)
}

// Step sets the server's clock forward, or back.
func (s *Server) Step(d time.Duration) { s.Do(func() { s.Clock += d }) }

// Speed makes the server's clock run faster than true time by a share, or slower if rate is negative.
func (s *Server) Speed(rate float64) {
	s.Do(func() {
		s.Clock = time.Until(s.Now())
		s.Rate, s.Since = rate, time.Now()
	})
}

// Restart starts a new process. It is empty, or has the old one's data if keeping is set.
func (s *Server) Restart(keeping bool) {
	s.Do(func() {
		s.Run, s.Promoted = newRun(), strings.Repeat("0", 40)
		clear(s.Scripts)
		clear(s.Subscribers)
		if !keeping {
			clear(s.Queues)
			clear(s.Keys)
			clear(s.Fields)
		}
	})
}

// Clear marks the server as one of a new keyspace, as `redlock init` does.
func (s *Server) Clear() {
	s.Do(func() { s.Fields["marker"] = cleared + " run=" + s.Run + "-" + s.Promoted })
}

// Flush does FLUSHALL.
func (s *Server) Flush() {
	s.Do(func() {
		clear(s.Queues)
		clear(s.Keys)
		clear(s.Fields)
	})
}

// Snapshot returns a copy of the data.
func (s *Server) Snapshot() (keys map[string]Value, fields map[string]string) {
	s.Do(func() { keys, fields = maps.Clone(s.Keys), maps.Clone(s.Fields) })
	return keys, fields
}

// Get returns a key's value, and whether there is one. s.Mu must be held.
func (s *Server) Get(key string) (Value, bool) { return s.get(key, s.Now()) }

// get does the same as Get, at a given moment of the server's clock. Servers count whole milliseconds, and a key is there until its last
// one is over.
func (s *Server) get(key string, now time.Time) (Value, bool) {
	v, ok := s.Keys[key]
	if ok && !v.Expires.IsZero() && v.left(now) < 0 {
		delete(s.Keys, key)
		return Value{}, false
	}
	return v, ok
}

// left returns how many milliseconds an expiring key has left, as PTTL does.
func (v Value) left(now time.Time) int64 { return v.Expires.UnixMilli() - now.UnixMilli() }

// Owner returns the value of a key; "" if there is none, or only an offer.
func (s *Server) Owner(key string) (owner string) {
	s.Do(func() {
		if v, ok := s.Get(key); ok && !IsOffer(v.S) {
			owner = v.S
		}
	})
	return owner
}

// Live returns the number of keys, without offers. s.Mu must be held.
func (s *Server) Live() (n int) {
	for k := range s.Keys {
		if v, ok := s.Get(k); ok && !IsOffer(v.S) {
			n++
		}
	}
	return n
}

// Session is one client's connection, as far as the server remembers it.
type Session struct {
	Push func([]byte) // sends messages that no command asked for, without blocking; if it is nil, the server refuses subscriptions

	channels map[string]bool
}

// Execute runs one command and appends the reply to out. If cut is set, the caller must close the connection instead of replying.
func (s *Server) Execute(c *Session, args []string, out []byte) (_ []byte, cut bool) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	switch {
	case args[0] == "subscribe", args[0] == "unsubscribe":
		s.Counts[args[0]]++
		if e := s.Errs[args[0]]; e != "" {
			return failure(out, e), false
		}
		if c.channels == nil {
			c.channels = map[string]bool{}
		}
		return s.subscribe(c, args[0], args[1:], out), false
	case args[0] == "ping" && len(c.channels) > 0:
		return bulk(bulk(array(out, 2), "pong"), ""), false
	}
	return s.execute(args, out)
}

// Requests returns how many keys a command uses, without the node's own key. This is nearly the number of its requests.
func Requests(args []string) int {
	if args[0] != "evalsha" {
		return 1
	}
	keys, _ := strconv.Atoi(args[2])
	return max(1, keys-1)
}

func (s *Server) execute(args []string, out []byte) (_ []byte, cut bool) {
	name := strings.ToLower(args[0])
	if name == "script" {
		name += " " + args[1]
	}
	if name == "evalsha" {
		if s.Forbidden != "" && slices.Contains(args, s.Forbidden) {
			return failure(out, "NOPERM this user has no permissions to access one of the keys used as arguments"), false
		}
		script, ok := s.Scripts[args[1]]
		if !ok {
			return failure(out, "NOSCRIPT No matching script. Please use EVAL."), false
		}
		name = script
	}
	s.Counts[name]++
	if e := s.Errs[name]; e != "" {
		return failure(out, e), false
	}
	if raw := s.Raw[name]; raw != "" {
		return append(out, raw...), false
	}
	if name == "lock" {
		return s.lock(args[2:], out)
	}
	kept := len(out)
	out = s.reply(name, args, out)
	if e := s.Errs[name]; e != "" { // Voted may have set the error: then the command fails half way
		return failure(out[:kept], e), false
	}
	if s.Drop == name {
		s.Drop = ""
		return out[:kept], true
	}
	return out, false
}

func (s *Server) reply(name string, args []string, out []byte) []byte {
	switch name {
	case "hello":
		return append(out, "*2\r\n$5\r\nproto\r\n:2\r\n"...)
	case "time":
		now := s.Now()
		micros := strconv.Itoa(now.Nanosecond()/1000 + 1_000_000)[1:]
		return bulk(bulk(array(out, 2), strconv.FormatInt(now.Unix(), 10)), micros)
	case "script load":
		var sum [sha1.Size]byte
		fips140.WithoutEnforcement(func() { sum = sha1.Sum([]byte(args[2])) })
		sha := hex.EncodeToString(sum[:])
		s.Scripts[sha] = scriptName(args[2])
		return bulk(out, sha)
	case "info":
		return bulk(out, s.info())
	case "hget":
		return s.field(args[2], out)
	case "hmget":
		out = array(out, len(args)-2)
		for _, name := range args[2:] {
			out = s.field(name, out)
		}
		return out
	case "hset":
		if strings.HasSuffix(args[1], "redlock:node") { // it has no other hash
			s.Fields[args[2]] = args[3]
		}
		s.replicate()
		return number(out, 1)
	case "publish":
		s.replicate()
		return number(out, 0)
	case "wait":
		return s.wait(out)
	case "mark":
		return s.mark(args[4:], out)
	case "ping":
		return append(out, "+PONG\r\n"...)
	}
	return failure(out, "ERR unknown command")
}

func (s *Server) field(name string, out []byte) []byte {
	if v, ok := s.Fields[name]; ok {
		return bulk(out, v)
	}
	return nothing(out)
}

// scriptName returns the name of a script. It is in the first line, "-- name: what it does".
func scriptName(source string) string {
	name, _, _ := strings.Cut(strings.TrimPrefix(source, "-- "), ":")
	return name
}

func (s *Server) info() string {
	fields := map[string]string{"run_id": s.Run, "master_replid2": s.Promoted, "role": "master", "connected_slaves": "0",
		"maxmemory": "0", "maxmemory_policy": "noeviction", "cluster_enabled": "0", "redis_version": "7.0.15"}
	s.describeReplicas(fields)
	maps.Copy(fields, s.Info)
	var text strings.Builder
	text.WriteString("# Server\r\n")
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		text.WriteString(name + ":" + fields[name] + "\r\n")
	}
	return text.String()
}
