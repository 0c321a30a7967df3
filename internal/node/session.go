package node

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/cluster"
	"github.com/redlock/redlock/internal/node/dial"
	"github.com/redlock/redlock/internal/node/wire"
	"github.com/redlock/redlock/internal/overtime"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/voters"
)

// Session is a connection of its own, on which an operator looks at a server. It takes no part in
// locks: it works while the node has no vote, and holds up no renewal.
type Session struct {
	Inspection []redis.Cmder // answers to voters.Inspection
	Clock      voters.ClockSample
	Server     protocol.ServerID
	Slot       protocol.Slot
	Location   cluster.Location  // of a slot's master
	Keys       protocol.Keyspace // as the server has them
	Forbidden  error             // see dial.Handshake
	Guarded    bool              // the pool has a restart guard

	conn    *dial.Conn
	timeout time.Duration
	broken  error // why ExchangeBlocking has failed; Do returns it from then on
}

// Connect opens a session. The dial timeout ends the attempt, even if the dialer ignores it, and so
// does ctx; not the session.
func (n *Node) Connect(ctx context.Context) (*Session, error) {
	attempt := n.dialer.Start(dial.ForSession, n.sender.networkTrip())
	defer attempt.Cancel()
	for _, wait := range []time.Duration{n.dialer.Timeout(), secondNameServer} {
		late, cancel := overtime.WithTimeout(context.Background(), wait, overtime.ForConnection)
		defer cancel()
		select {
		case made := <-attempt.Done():
			return n.sessionOf(made)
		case <-ctx.Done():
			return nil, n.whyConnecting(attempt)
		case <-late.Done():
		}
		if !n.dialer.IsDNSSlow(attempt) {
			break
		}
	}
	return nil, n.dialer.WhyLate(attempt)
}

func (n *Node) sessionOf(made dial.Result) (*Session, error) {
	if made.Err != nil {
		return nil, reason.Of(n.dialer.WhyFailed(made.Err))
	}
	runID, _ := n.voters.Identify(n.index, made.Inspection)
	return &Session{Inspection: made.Inspection, Clock: made.Clock, Forbidden: made.Forbidden, Server: protocol.ServerIDOf(runID),
		Slot: n.voters.Slot(n.index), Location: made.Location, Keys: n.voters.KeysOf(n.index), conn: made.Conn, timeout: n.voters.ReplyTimeout,
		Guarded: n.voters.Mode() == voters.Guarded}, nil
}

// Abort ends what the session is doing. Any goroutine may call it.
func (s *Session) Abort() { _ = s.conn.Wire.Close() }

// Close ends the session. It must not be doing anything.
func (s *Session) Close() { s.conn.Close() }

// Do sends commands in one pipeline. It returns an error if the connection breaks, or if the answer
// takes longer than a node timeout. The error of a command that the server refuses stays with the
// command.
func (s *Session) Do(cmds ...redis.Cmder) error {
	if s.broken != nil {
		return s.broken
	}
	if err := s.conn.Exchange(cmds); wire.IsTimeout(err) {
		return reason.Timeout(s.timeout)
	} else if err != nil {
		return reason.Of(err)
	}
	return nil
}

// ExchangeBlocking is Do for commands that may take so much longer than a node timeout. It returns
// whether the connection still works.
func (s *Session) ExchangeBlocking(longer time.Duration, cmds ...redis.Cmder) bool {
	defer s.conn.Wire.Allow(longer)()
	s.broken = s.Do(cmds...)
	return s.broken == nil
}

// Micros returns the server's time at the pool's epoch, in microseconds since 1970.
func (s *Session) Micros() int64 {
	return s.Clock.Micros - s.Clock.Heard.Mono.SinceEpoch().Microseconds()
}
