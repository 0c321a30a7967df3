package peer

import "github.com/redlock/redlock/internal/resp"

// Session is one client's connection, as far as the server remembers it.
type Session struct {
	// Push sends messages that no command asked for, without blocking; if it is nil, the server
	// refuses subscriptions.
	Push func([]byte)

	channels map[string]bool
}

// shardMark begins the name of a shard channel in Subscribers: PUBLISH and SPUBLISH have separate
// channels.
const shardMark = "shard "

// subscribe does SUBSCRIBE, UNSUBSCRIBE or their sharded twins, which have a reply for each
// channel. s.Mu must be held.
func (s *Server) subscribe(c *Session, name string, channels []string) resp.Value {
	if c.Push == nil {
		return failure("NOPERM this user has no permissions to access one of the channels used as arguments")
	}
	if c.channels == nil {
		c.channels = map[string]bool{}
	}
	var out []byte
	for _, given := range channels {
		channel := given
		if name == "ssubscribe" || name == "sunsubscribe" {
			channel = shardMark + given
		}
		if name == "subscribe" || name == "ssubscribe" {
			if s.Subscribers[channel] == nil {
				s.Subscribers[channel] = map[*Session]bool{}
			}
			s.Subscribers[channel][c] = true
			c.channels[channel] = true
		} else {
			s.unsubscribe(c, channel)
		}
		out = appendReply(out, array(bulk(name), bulk(given), number(len(c.channels))))
	}
	return raw(string(out))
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

// deliver sends a message to the subscribers here and on all replicas. s.Mu must be held.
func (s *Server) deliver(channel, text string) {
	for c := range s.Subscribers[channel] {
		if !s.Mute {
			c.Push(resp.AppendCommand(nil, "message", channel, text))
		}
	}
	for _, r := range s.replicas {
		r.Do(func() { r.deliver(channel, text) })
	}
}
