package peer

import (
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/protocol"
)

// This file reads locks and queues from the stored data, for the checks of tests.

func isState(key string) bool { return strings.HasSuffix(key, protocol.Reserved+protocol.StatePart) }

func isQueue(key string) bool { return strings.Contains(key, protocol.Reserved+protocol.QueuePart) }

// Owner returns the value of a key; "" if there is none, or only an offer.
func (s *Server) Owner(key string) (owner string) {
	s.Do(func() {
		if v, _ := s.Get(key); !protocol.IsOffer(v.S) {
			owner = v.S
		}
	})
	return owner
}

// Live returns the number of keys, without offers, sorted sets and the notes of queues. s.Mu must
// be held.
func (s *Server) Live() (n int) {
	for key := range s.Keys {
		if v, ok := s.Get(key); ok && v.Set == nil && !isQueue(key) && !isState(key) && !protocol.IsOffer(v.S) {
			n++
		}
	}
	return n
}

// Waiting returns the number of places in all queues. s.Mu must be held.
func (s *Server) Waiting() (n int) {
	for key := range s.Keys {
		if v, _ := s.Get(key); isQueue(key) {
			n += len(v.Set)
		}
	}
	return n
}

// Tokens returns who has a key: its owner or its readers. An offer is nobody's, and so is the
// record of a try to adopt.
func (s *Server) Tokens(key string) (all []string) {
	s.Do(func() { all = s.TokensIn(s.Keys, key, s.Now()) })
	return all
}

// TokensIn is like Tokens for the server's keys or a snapshot of them, at a moment of its clock.
// s.Mu must be held.
func (s *Server) TokensIn(keys map[string]Value, key string, now time.Time) (all []string) {
	switch v := keys[key]; {
	case v.S == "", v.expired(now), isQueue(key), protocol.IsOffer(v.S), strings.HasPrefix(v.S, protocol.GiveBackMark):
		return nil
	case v.S != protocol.SharedValue:
		return []string{v.S}
	}
	for _, reader := range keys[s.readersKey(key)].Set {
		if reader.Score >= now.UnixMilli() {
			all = append(all, reader.Name)
		}
	}
	return all
}

// ReadsUntil returns the millisecond in which a reader of a key ends; 0 if the token is none. s.Mu
// must be held.
func (s *Server) ReadsUntil(key, token string) int64 {
	readers, _ := s.Get(s.readersKey(key))
	if at := readers.rank(token); at >= 0 {
		return readers.Set[at].Score
	}
	return 0
}

func (s *Server) readersKey(key string) string {
	if s.member != nil { // it has several keyspaces, and may have got them without a call
		for name := range s.Keys {
			if strings.HasSuffix(name, protocol.Reserved+protocol.ReadersPart+key) {
				return name
			}
		}
	}
	return strings.TrimSuffix(s.state, protocol.StatePart) + protocol.ReadersPart + key
}

func (s *Server) holdsAny(keys []string, token string) bool {
	return slices.ContainsFunc(keys, func(key string) bool { return slices.Contains(s.TokensIn(s.Keys, key, s.now), token) })
}
