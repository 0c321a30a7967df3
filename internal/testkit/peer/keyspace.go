package peer

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/resp"
)

// Value is the value of a key: a hash or a sorted set if it has one, else a string. Snapshots share
// Hash and Set, so commands replace them instead of changing them.
type Value struct {
	S       string
	Hash    map[string]string
	Set     []Member  // in ascending order
	Expires time.Time // by the server's clock; zero: never
}

// Member is a member of a sorted set. The library's scores are integers.
type Member struct {
	Name  string
	Score int64
}

// dataType is a reply of TYPE.
type dataType string

const (
	anyType    dataType = "any"
	stringType dataType = "string"
	hashType   dataType = "hash"
	setType    dataType = "zset"
)

func (v Value) dataType() dataType {
	switch {
	case v.Hash != nil:
		return hashType
	case v.Set != nil:
		return setType
	}
	return stringType
}

// expired returns whether a key is gone. Servers count whole milliseconds, and a key is there until
// its last one is over.
func (v Value) expired(now time.Time) bool {
	return !v.Expires.IsZero() && v.Expires.UnixMilli() < now.UnixMilli()
}

// Get returns a key's value, and whether there is one. s.Mu must be held.
func (s *Server) Get(key string) (Value, bool) {
	e := s.lookup(key, s.Now())
	return e.Value, e.exists
}

// entry is a key as a command finds it. Its methods are the commands; they get the arguments that
// follow the key.
type entry struct {
	Value
	s      *Server
	key    string
	exists bool
}

// lookup finds a key at a moment of the server's clock.
func (s *Server) lookup(key string, now time.Time) entry {
	v, ok := s.Keys[key]
	switch {
	case !ok && isState(key) && len(s.Fields) > 0:
		v, ok = Value{Hash: s.Fields}, true
	case v.expired(now):
		delete(s.Keys, key)
		v, ok = Value{}, false
	}
	return entry{v, s, key, ok}
}

func (e entry) save() { e.s.Keys[e.key] = e.Value }

func (e entry) del([]string) resp.Value {
	if !e.exists {
		return number(0)
	}
	if delete(e.s.Keys, e.key); isState(e.key) {
		clear(e.s.Fields)
	}
	return number(1)
}

func (e entry) typeName([]string) resp.Value {
	if !e.exists {
		return status("none")
	}
	return status(string(e.dataType()))
}

func (e entry) pttl([]string) resp.Value {
	switch {
	case !e.exists:
		return number(-2)
	case e.Expires.IsZero():
		return number(-1)
	}
	return number(e.Expires.UnixMilli() - e.s.now.UnixMilli())
}

func (e entry) pexpire(args []string) resp.Value {
	ms, err := strconv.ParseInt(args[0], 10, 64)
	switch {
	case err != nil:
		return notInteger
	case !e.exists || ms <= 0:
		return e.del(nil)
	}
	e.Expires = e.s.now.Add(time.Duration(ms) * time.Millisecond)
	e.save()
	return number(1)
}

func (e entry) set(args []string) resp.Value {
	v, applies := Value{S: args[0]}, true
	for i := 1; i < len(args); i++ {
		switch option := strings.ToUpper(args[i]); {
		case option == "NX", option == "XX":
			applies = e.exists == (option == "XX")
		case option == "KEEPTTL":
			v.Expires = e.Expires
		case (option == "PX" || option == "PXAT") && i+1 < len(args):
			i++
			ms, err := strconv.ParseInt(args[i], 10, 64)
			if err != nil || ms <= 0 {
				return failure("ERR invalid expire time in 'set' command")
			}
			v.Expires = e.s.now.Add(time.Duration(ms) * time.Millisecond)
			if option == "PXAT" {
				v.Expires = time.UnixMilli(ms)
			}
		default:
			return badSyntax
		}
	}
	if !applies {
		return null
	}
	e.s.Keys[e.key] = v
	return done
}

func (e entry) get([]string) resp.Value {
	if !e.exists {
		return null
	}
	return bulk(e.S)
}

func (e entry) getrange(args []string) resp.Value {
	from, to, ok := bounds(args[0], args[1], len(e.S))
	if !ok {
		return notInteger
	}
	return bulk(e.S[from:to])
}

// bounds turns two inclusive indexes, which count from the end if they are negative, into the
// bounds of a slice of length n.
func bounds(first, last string, n int) (from, to int, ok bool) {
	from, errFrom := strconv.Atoi(first)
	to, errTo := strconv.Atoi(last)
	if from < 0 {
		from = max(0, from+n)
	}
	if to < 0 {
		to += n
	}
	to = max(0, min(to, n-1)+1)
	return min(from, to), to, errFrom == nil && errTo == nil
}

func (e entry) hget(fields []string) resp.Value {
	if text, ok := e.Hash[fields[0]]; ok {
		return bulk(text)
	}
	return null
}

func (e entry) hmget(fields []string) resp.Value {
	all := make([]resp.Value, len(fields))
	for i := range fields {
		all[i] = e.hget(fields[i:])
	}
	return array(all...)
}

func (e entry) hgetall([]string) resp.Value {
	var all []resp.Value
	for _, field := range slices.Sorted(maps.Keys(e.Hash)) {
		all = append(all, bulk(field), bulk(e.Hash[field]))
	}
	return array(all...)
}

func (e entry) hset(pairs []string) resp.Value {
	if len(pairs)%2 != 0 {
		return badSyntax
	}
	before, hash := len(e.Hash), e.writableHash()
	for pair := range slices.Chunk(pairs, 2) {
		hash[pair[0]] = pair[1]
	}
	return number(len(hash) - before)
}

func (e entry) hdel(fields []string) resp.Value {
	before, hash := len(e.Hash), e.writableHash()
	if delete(hash, fields[0]); len(hash) == 0 {
		delete(e.s.Keys, e.key)
	}
	return number(before - len(hash))
}

// writableHash returns the key's hash, which no snapshot shares.
func (e entry) writableHash() map[string]string {
	if isState(e.key) && e.s.member == nil {
		e.s.state = e.key
		return e.s.Fields
	}
	e.Hash = maps.Collect(maps.All(e.Hash))
	e.save()
	return e.Hash
}

// zadd takes one member, and one option at most.
func (e entry) zadd(args []string) resp.Value {
	option := ""
	if len(args) == 3 {
		option, args = strings.ToUpper(args[0]), args[1:]
	}
	score, err := strconv.ParseInt(args[0], 10, 64)
	at := e.rank(args[1])
	switch {
	case err != nil || !slices.Contains([]string{"", "NX", "XX", "INCR"}, option):
		return badSyntax
	case option == "NX" && at >= 0, option == "XX" && at < 0:
		return number(0)
	case option == "INCR" && at >= 0:
		score += e.Set[at].Score
	}
	before, others, m := len(e.Set), e.without(args[1]), Member{args[1], score}
	at, _ = slices.BinarySearchFunc(others, m, func(a, b Member) int { return cmp.Or(cmp.Compare(a.Score, b.Score), cmp.Compare(a.Name, b.Name)) })
	e.Set = slices.Concat(others[:at], []Member{m}, others[at:])
	e.save()
	if option == "INCR" {
		return bulk(strconv.FormatInt(score, 10))
	}
	return number(len(e.Set) - before)
}

func (e entry) zrem(names []string) resp.Value {
	before := len(e.Set)
	if e.Set = e.without(names[0]); len(e.Set) == 0 {
		return e.del(nil)
	}
	e.save()
	return number(before - len(e.Set))
}

func (e entry) zrange(args []string) resp.Value {
	from, to, ok := bounds(args[0], args[1], len(e.Set))
	withScores := len(args) > 2
	if !ok || withScores && !strings.EqualFold(args[2], "WITHSCORES") {
		return badSyntax
	}
	all := make([]resp.Value, 0, 2*(to-from))
	for _, m := range e.Set[from:to] {
		if all = append(all, bulk(m.Name)); withScores {
			all = append(all, bulk(strconv.FormatInt(m.Score, 10)))
		}
	}
	return array(all...)
}

// rank returns the index of a member; -1 if there is none.
func (v Value) rank(name string) int {
	return slices.IndexFunc(v.Set, func(m Member) bool { return m.Name == name })
}

// without returns the other members.
func (v Value) without(name string) []Member {
	if at := v.rank(name); at >= 0 {
		return slices.Concat(v.Set[:at], v.Set[at+1:])
	}
	return v.Set
}
