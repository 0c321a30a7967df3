package peer

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The node's script, rewritten in Go. Each call runs at one moment of the server's clock.

const (
	maxFence = uint64(9e15) // from here on scripts say that the counters are used up
	fenceLen = 16           // digits
	maxOwner = 102          // bytes of a value that a denial shows
	cleared  = "redlock/2 cleared"
	adopting = "adopting:" // in the name of the key that records an open try
	held     = "0"         // the place of a lock that is held: it comes before all waiting calls
)

func fenceText(f uint64) string {
	digits := strconv.FormatUint(f, 10)
	return strings.Repeat("0", max(0, fenceLen-len(digits))) + digits
}

// call is the state that all requests of one call of the script share.
type call struct {
	now    time.Time
	own    string // the prefix of the library's names
	marker string
	latest int64
}

// lock does the same as internal/node/lock.lua. s.Mu must be held.
func (s *Server) lock(args []string, out []byte) (_ []byte, cut bool) {
	count, _ := strconv.Atoi(args[0])
	keys, args := args[1:count], args[count:]
	c := call{now: s.Now(), own: strings.TrimSuffix(args[0], "node")}
	count, _ = strconv.Atoi(args[1])
	stripes, args := args[2:2+count], args[2+count:]
	micros := int64(0)
	if count > 0 {
		c.marker, micros = args[0], c.now.UnixMicro()
		c.latest, _ = strconv.ParseInt(args[1], 10, 64)
		args = args[2:]
	}
	var replies []byte
	answers := 0
	for ; len(args) > 0; answers++ {
		n := 1
		if args[0] == "keys" {
			n, _ = strconv.Atoi(args[1])
			args = args[2:]
		}
		op, size := args[0], map[string]int{"acquire": 5, "adopt": 5, "handoff": 5, "renew": 4, "prolong": 4, "release": 3, "unlock": 3, "peek": 1}[args[0]]
		r := request{op: op, keys: keys[:n], args: args[1:size]}
		keys, args = keys[n:], args[size:]
		if size >= 4 {
			r.stripes, stripes = stripes[:n], stripes[n:]
		}
		op = cmp.Or(variantOf[op], op)
		s.Counts[op]++
		if raw := s.Raw[op]; raw != "" {
			return append(out, raw...), false
		}
		before := len(replies)
		if s.Errs[op] == "" {
			replies = s.serve(c, op, r, replies)
		}
		if e := s.Errs[op]; e != "" { // Voted may have set the error: then the request fails half way
			replies = bulk(replies[:before], e)
		}
		if s.Drop == op {
			s.Drop, cut = "", true
		}
	}
	if answers == 1 && string(replies) == string(number(nil, min(micros, 1))) {
		return number(out, micros), cut
	}
	return append(number(array(out, answers+1), micros), replies...), cut
}

// variantOf names operations that are counted, and fail, as another one.
var variantOf = map[string]string{"unlock": "release", "handoff": "adopt"}

// request is one request of a call.
type request struct {
	op            string
	keys, stripes []string
	args          []string // token, TTL, fence and place; or token and next
	from          string   // adopt: the token that the keys must hold
}

// serve appends the answer to a request.
func (s *Server) serve(c call, op string, r request, out []byte) []byte {
	switch {
	case r.op == "unlock":
		return s.unlock(c, r, out)
	case op == "release":
		return number(out, s.release(c, r))
	case op == "peek":
		return s.peek(r.keys, out)
	case c.now.Unix() > c.latest:
		return number(out, -1)
	case c.marker == "" && s.refusesUnguarded():
		return bulk(out, s.Fields["marker"])
	}
	votes := c.marker == "" || s.Fields["marker"] == c.marker
	if op == "renew" {
		return number(out, s.renew(c, r, votes))
	}
	if !votes {
		return number(out, -2)
	}
	if op == "prolong" {
		r.from = r.args[0]
		return number(out, s.renew(c, r, votes))
	}
	if op == "adopt" {
		r.from, r.args[3] = r.args[3], ""
	}
	return s.acquire(c, r, out)
}

// unlock is a release that also says whether the keys held the token.
func (s *Server) unlock(c call, r request, out []byte) []byte {
	token, lacks, why := r.args[0], false, int64(0)
	for _, k := range r.keys {
		v, _ := s.get(k, c.now)
		_, reads := v.Readers[token]
		lacks = lacks || v.S != token && !(reads && v.S == Reading)
		if isMarkOf(token, v.S) {
			why = 4
		}
	}
	reply := s.release(c, r)
	if !lacks {
		return number(out, reply)
	}
	return bulk(number(number(array(out, 3), reply), why), s.Fields["marker"])
}

func (s *Server) release(c call, r request) (reply int64) {
	gave := false
	for _, k := range r.keys {
		passed, ours := s.free(c.own, k, r.args[0], r.args[1], c.now)
		reply = min(reply, passed)
		gave = gave || ours
	}
	if gave && s.Released != nil {
		s.Released(r.args[0])
	}
	return reply
}

func (s *Server) acquire(c call, r request, out []byte) []byte {
	fence, place := r.args[2], r.args[3]
	top := ""
	for _, stripe := range r.stripes {
		top = max(top, s.Fields[stripe])
	}
	if top >= fence {
		n, _ := strconv.ParseUint(top, 10, 64)
		if len(top) != fenceLen || n >= maxFence {
			return number(out, -3)
		}
		fence = fenceText(n + 1)
	} else if strings.Trim(fence, "0") == "" {
		fence = fenceText(1)
	}
	if _, denial := s.take(c, r, place, false); denial != nil {
		return append(out, denial...)
	}
	if r.from != "" && s.Released != nil {
		s.Released(r.from)
	}
	s.raise(r.stripes, fence)
	n, _ := strconv.ParseInt(fence, 10, 64)
	s.voted(r, uint64(n))
	if fence == r.args[2] {
		return number(out, 1)
	}
	return number(out, n)
}

// isMarkOf returns whether value is what an operator has put in the token's place.
func isMarkOf(token, value string) bool {
	const bits = 22
	return strings.HasPrefix(value, "!") && (strings.HasPrefix(token, "&") || value[min(bits, len(value)):] == token[min(bits, len(token)):])
}

// inTheWay returns the value of the first key that denies a renewal.
func (s *Server) inTheWay(c call, r request) string {
	for _, k := range r.keys {
		if v, ok := s.get(k, c.now); v.S != r.args[0] && (r.from != "" || ok && !v.yields(held, c.now)) {
			return v.S
		}
	}
	return ""
}

func (s *Server) renew(c call, r request, votes bool) int64 {
	taken, denial := s.take(c, r, held, true)
	switch {
	case denial != nil && votes && isMarkOf(r.args[0], s.inTheWay(c, r)):
		return 4
	case denial != nil && votes:
		return 0
	case denial != nil:
		return -2
	}
	s.raise(r.stripes, r.args[2])
	switch {
	case !votes:
		if s.Renewed != nil {
			s.Renewed(r.args[0], r.ttl())
		}
		return 3
	case taken > 0:
		return 2
	}
	s.voted(r, 0)
	return 1
}

// take gives all keys to the token, or adds a reader to a key.
func (s *Server) take(c call, r request, place string, renews bool) (taken int, denial []byte) {
	if strings.HasPrefix(r.args[0], "&") {
		return s.share(c, r, place, renews)
	}
	return s.claim(c, r, place, renews)
}

// claim gives all keys to the token, or none. It returns how many keys the token did not hold before, or the denial.
func (s *Server) claim(c call, r request, place string, renews bool) (taken int, denial []byte) {
	token := r.args[0]
	offers := map[string]string{}
	for i, k := range r.keys {
		v, ok := s.get(k, c.now)
		switch {
		case ok && v.Foreign:
			return 0, bulk(nil, "WRONGTYPE Operation against a key holding the wrong kind of value")
		case ok && v.S == token:
			continue
		case r.from != "" && ok && v.S == r.from:
		case r.from != "" && !ok:
			return 0, s.denial(c, r, i, -2, "")
		case ok && (r.from != "" || !v.yields(place, c.now)):
			s.enqueue(c.own+"queue:"+k, place, c.now)
			left := int64(-1)
			if !v.Expires.IsZero() {
				left = v.left(c.now)
			}
			return 0, s.denial(c, r, i, left, v.owner())
		}
		offers[k] = v.S
	}
	for _, k := range r.keys {
		offer, isTaken := offers[k]
		v := s.Keys[k]
		if r.op == "adopt" && isTaken && !v.Expires.IsZero() && v.left(c.now) > 0 {
			s.Keys[c.own+adopting+k] = Value{S: "<" + r.from, Expires: v.Expires}
		}
		if r.from != "" && r.op != "handoff" && !v.Expires.IsZero() && v.left(c.now) > r.ttl().Milliseconds() {
			v.S = token // it may be given back, so it must not end earlier
			s.Keys[k] = v
		} else if isTaken || renews || v.Expires.IsZero() || v.left(c.now) < r.ttl().Milliseconds() {
			s.set(k, token, r.ttl(), c.now)
		}
		if !offered(offer, place) && offer != r.from {
			s.enqueue(c.own+"queue:"+k, offer, c.now)
		}
	}
	return len(offers), nil
}

// denial returns the reply to a request whose key i is another's.
func (s *Server) denial(c call, r request, i int, left int64, owner string) []byte {
	if r.op != "adopt" {
		return bulk(number(number(array(nil, 3), int64(i+1)), left), owner)
	}
	open := int64(0)
	if try, _ := s.get(c.own+adopting+r.keys[i], c.now); try.S == "<"+r.from {
		open = 1
	}
	return number(bulk(number(number(array(nil, 4), int64(i+1)), left), owner), open)
}

// giveBack returns a key to the token from which it was adopted if that try is still open, and otherwise deletes it.
func (s *Server) giveBack(own, key, to string, now time.Time) {
	delete(s.Keys, key)
	if try, _ := s.get(own+adopting+key, now); try.S == "<"+to && try.left(now) > 0 {
		delete(s.Keys, own+adopting+key)
		s.Keys[key] = Value{S: to, Expires: try.Expires}
	}
}

// raise raises counters to at least a fence.
func (s *Server) raise(stripes []string, fence string) {
	for _, stripe := range stripes {
		s.Fields[stripe] = max(s.Fields[stripe], fence)
	}
}

func (r request) ttl() time.Duration {
	ms, _ := strconv.ParseInt(r.args[1], 10, 64)
	return time.Duration(ms) * time.Millisecond
}

func (s *Server) voted(r request, fence uint64) {
	if s.Voted != nil {
		s.Voted(r.args[0], r.stripes, r.ttl(), fence)
	}
}

func (s *Server) set(key, value string, ttl time.Duration, now time.Time) {
	s.Keys[key] = Value{S: value, Expires: now.Add(ttl)}
}

// refusesUnguarded returns whether the server refuses clients without a guard, because clients with a guard use it. s.Mu must be held.
func (s *Server) refusesUnguarded() bool {
	return s.Fields["marker"] != "" && !strings.HasPrefix(s.Fields["marker"], cleared)
}

// mark does the same as internal/voters/mark.lua. s.Mu must be held.
func (s *Server) mark(args []string, out []byte) []byte {
	if now := s.Fields["marker"]; now != args[0] {
		return bulk(out, now)
	}
	for pair := range slices.Chunk(args[2:], 2) {
		if counter := s.Fields[pair[0]]; len(counter) != fenceLen || counter < pair[1] {
			s.Fields[pair[0]] = pair[1]
		}
	}
	s.Fields["marker"] = args[1]
	return number(out, 1)
}
