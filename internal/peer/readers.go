package peer

import (
	"maps"
	"slices"
	"time"
)

// Reading is the value of a key that readers have.
const Reading = "&readers"

// owner returns what a denial shows of a value. Of readers, it is the last one.
func (v Value) owner() string {
	last, ends := v.S[:min(len(v.S), maxOwner)], int64(0)
	for token, at := range v.Readers {
		if at > ends || at == ends && token > last {
			last, ends = token, at
		}
	}
	return last
}

// Tokens returns who has a key with this value: its owner or its readers. An offer is nobody's, and so is the record of a try to adopt.
func (v Value) Tokens(now time.Time) (all []string) {
	switch {
	case v.S == Reading:
		for token, ends := range v.Readers {
			if ends >= now.UnixMilli() {
				all = append(all, token)
			}
		}
		slices.Sort(all)
	case v.S != "" && v.S[0] != '<' && !IsOffer(v.S):
		all = append(all, v.S)
	}
	return all
}

// Tokens returns who has a key.
func (s *Server) Tokens(key string) (all []string) {
	s.Do(func() {
		if v, ok := s.Get(key); ok {
			all = v.Tokens(s.Now())
		}
	})
	return all
}

// share gives a key to one more reader. It returns the same as claim.
func (s *Server) share(c call, r request, place string, renews bool) (taken int, denial []byte) {
	key, now := r.keys[0], c.now
	v, ok := s.get(key, now)
	joins := ok && v.S == Reading
	if joins {
		_, writer := s.pass(c.own, key, "&", place, now)
		if !renews && place != held && writer != "" && (place == "" || writer < place) {
			s.enqueue(c.own+"queue:"+key, place, now)
			return 0, bulk(number(number(array(nil, 3), 1), v.left(now)), writer)
		}
	}
	as := r
	as.args = append([]string{Reading}, r.args[1:]...)
	if _, denial = s.claim(c, as, place, renews); denial != nil {
		return 0, denial
	}
	after := s.Keys[key]
	after.Readers = map[string]int64{}
	if joins {
		after.Readers = maps.Clone(v.Readers)
		if after.Expires = v.Expires; after.left(now) < r.ttl().Milliseconds() {
			after.Expires = now.Add(r.ttl())
		}
	} else {
		s.pass(c.own, key, "&", place, now)
	}
	first, ends := "", int64(0)
	for token, at := range after.Readers {
		if first == "" || at < ends || at == ends && token < first {
			first, ends = token, at
		}
	}
	if ends < now.UnixMilli() {
		delete(after.Readers, first)
	}
	if _, known := after.Readers[r.args[0]]; !known {
		taken = 1
	}
	if until := now.UnixMilli() + r.ttl().Milliseconds(); renews || after.Readers[r.args[0]] < until {
		after.Readers[r.args[0]] = until
	}
	s.Keys[key] = after
	return taken, nil
}

// leave removes a reader from a key. It returns whether that was the last one.
func (s *Server) leave(key, token string, v Value, now time.Time) bool {
	if _, ok := v.Readers[token]; !ok {
		return false
	}
	before := last(v.Readers)
	v.Readers = maps.Clone(v.Readers)
	delete(v.Readers, token)
	after := last(v.Readers)
	v.Expires = v.Expires.Add(time.Duration(after-before) * time.Millisecond)
	s.Keys[key] = v
	return after == 0 || v.left(now) <= 0
}

// last returns when the last reader ends.
func last(readers map[string]int64) (at int64) {
	for _, ends := range readers {
		at = max(at, ends)
	}
	return at
}
