package peer

import (
	"strings"
	"time"
)

// The server's part for calls that wait: subscriptions, peek, and internal/waiting/queue.lua.

// subscribe does SUBSCRIBE or UNSUBSCRIBE. s.Mu must be held.
func (s *Server) subscribe(c *Session, name string, channels []string, out []byte) []byte {
	if c.Push == nil {
		return failure(out, "NOPERM this user has no permissions to access one of the channels used as arguments")
	}
	for _, channel := range channels {
		if name == "subscribe" {
			if s.Subscribers[channel] == nil {
				s.Subscribers[channel] = map[*Session]bool{}
			}
			s.Subscribers[channel][c] = true
			c.channels[channel] = true
		} else {
			s.unsubscribe(c, channel)
		}
		out = number(bulk(bulk(array(out, 3), name), channel), int64(len(c.channels)))
	}
	return out
}

func (s *Server) unsubscribe(c *Session, channel string) {
	delete(c.channels, channel)
	delete(s.Subscribers[channel], c)
	if len(s.Subscribers[channel]) == 0 {
		delete(s.Subscribers, channel)
	}
}

// Hangup forgets a connection that has ended.
func (s *Server) Hangup(c *Session) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	for channel := range c.channels {
		s.unsubscribe(c, channel)
	}
}

// publish does PUBLISH, and returns the number of subscribers; -1 if it fails. s.Mu must be held.
func (s *Server) publish(channel, text string) int64 {
	s.Counts["publish"]++
	if s.Errs["publish"] != "" {
		return -1
	}
	s.deliver(channel, text)
	return int64(len(s.Subscribers[channel]))
}

// deliver sends a message to the subscribers here and on all replicas. s.Mu must be held.
func (s *Server) deliver(channel, text string) {
	for c := range s.Subscribers[channel] {
		if !s.Mute {
			c.Push(bulk(bulk(bulk(array(nil, 3), "message"), channel), text))
		}
	}
	for _, r := range s.replicas {
		r.Do(func() { r.deliver(channel, text) })
	}
}

// peek appends how long each key will last. s.Mu must be held.
func (s *Server) peek(keys []string, out []byte) []byte {
	now := s.Now()
	out = array(out, len(keys))
	for _, k := range keys {
		v, ok := s.get(k, now)
		switch {
		case !ok:
			out = number(out, -2)
		case v.Expires.IsZero():
			out = number(out, -1)
		default:
			out = number(out, v.left(now))
		}
	}
	return out
}

const (
	digits     = 16                     // a place begins with so many digits; its name follows
	OfferLasts = 200 * time.Millisecond // how long a key holds an offer
	queueLasts = 10 * time.Minute       // how long a queue stays after its last entry
)

// IsOffer returns whether a key's value is an offer to a waiting call. Then it is nobody's lock.
func IsOffer(value string) bool {
	return len(value) > digits && value[digits] == '@' && strings.Trim(value[:digits], "0123456789") == ""
}

// offered returns whether a value is an offer to the place's name.
func offered(value, place string) bool {
	return len(place) > digits && nameOf(value) == nameOf(place)
}

func nameOf(place string) string { return place[min(len(place), digits):] }

// yields returns whether a value is an offer that the place may overwrite.
func (v Value) yields(place string, now time.Time) bool {
	return place != "" && (place < v.S || offered(v.S, place)) && !v.Expires.IsZero() && v.left(now) <= OfferLasts.Milliseconds() && IsOffer(v.S)
}

// Queue is the sorted set of the calls that wait for a key.
type Queue struct {
	Since   map[string]string // the digits of a place, by its name
	Expires time.Time         // by the server's clock
}

// first returns the earliest place.
func (q *Queue) first() (place string) {
	for name, since := range q.Since {
		if place == "" || since+name < place {
			place = since + name
		}
	}
	return place
}

// queue returns the queue of that name; nil if there is none, or if it is empty or has expired. s.Mu must be held.
func (s *Server) queue(name string, now time.Time) *Queue {
	q := s.Queues[name]
	if q != nil && (now.UnixMilli() > q.Expires.UnixMilli() || len(q.Since) == 0) {
		delete(s.Queues, name)
		return nil
	}
	return q
}

// enqueue puts a place into a queue. s.Mu must be held.
func (s *Server) enqueue(name, place string, now time.Time) {
	if len(place) <= digits || s.Errs["queue"] != "" {
		return
	}
	q := s.queue(name, now)
	if q == nil {
		q = &Queue{Since: map[string]string{}}
		s.Queues[name] = q
	}
	q.Since[nameOf(place)], q.Expires = place[:digits], now.Add(queueLasts)
}

// free gives a key to the next in its queue if the key holds the token, is missing, or is offered to us. It returns the script's answer,
// and whether the key held the token. s.Mu must be held.
func (s *Server) free(own, key, token, next string, now time.Time) (told int64, ours bool) {
	v, there := s.get(key, now)
	if v.Foreign {
		return 0, false
	}
	mode, place := "", ""
	if next != "" {
		mode, place = next[:1], next[1:]
	}
	if mode == "+" {
		s.enqueue(own+"queue:"+key, place, now)
	} else if q := s.queue(own+"queue:"+key, now); mode == "-" && q != nil && s.Errs["queue"] == "" {
		delete(q.Since, nameOf(place))
	}
	ours = there && v.S != "" && v.S == token
	if !ours && v.S != Reading && s.Keys[own+adopting+key].S == "<"+token {
		delete(s.Keys, own+adopting+key)
	}
	if mode == "<" {
		if ours {
			s.giveBack(own, key, place, now)
		}
		return 0, ours
	}
	if there && v.S == Reading {
		if ours = s.leave(key, token, v, now); !ours && mode == "-" {
			s.pass(own, key, "&", place, now)
		}
	}
	if there && !ours && !offered(v.S, place) {
		return 0, false
	}
	delete(s.Keys, key)
	told, _ = s.pass(own, key, mode, place, now)
	return told, ours
}

// pass offers a key to the first in its queue whose process is subscribed. In mode "&" it tells the readers there that they may join, and
// returns the place of the first process that waits to write. s.Mu must be held.
func (s *Server) pass(own, key, mode, place string, now time.Time) (told int64, writer string) {
	if s.Errs["queue"] != "" {
		return -1, ""
	}
	for q := s.queue(own+"queue:"+key, now); q != nil && len(q.Since) > 0; {
		offer := q.first()
		if mode == ">" && place < offer {
			break
		}
		name := nameOf(offer)
		writes := mode == "&" && !strings.HasSuffix(name, "&")
		receivers := int64(0)
		if name != nameOf(place) || mode != ">" && mode != "&" {
			text := name + " " + nameOf(place) + " " + key
			if writes {
				text = "?" + text
			}
			process, _, _ := strings.Cut(strings.TrimSuffix(name, "&"), "/")
			receivers = s.publish(own+"turn:"+process, text)
		}
		switch {
		case receivers < 0:
			return -1, ""
		case receivers > 0 && writes:
			return 0, offer
		}
		delete(q.Since, name)
		if receivers > 0 && mode != "&" {
			s.set(key, offer, OfferLasts, now)
			return 1, ""
		}
	}
	return 0, ""
}

// Waiting returns the number of places in all queues. s.Mu must be held.
func (s *Server) Waiting() (n int) {
	for name := range s.Queues {
		if q := s.queue(name, s.Now()); q != nil {
			n += len(q.Since)
		}
	}
	return n
}
