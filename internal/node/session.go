package node

import (
	"context"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/voters"
)

// Session is a connection of its own, on which an operator looks at a server. It takes no part in locks: it works while the node has no vote,
// and holds up no renewal.
type Session struct {
	Inspection []redis.Cmder // answers to voters.Inspection
	Clock      voters.Sample

	conn   *conn
	node   *Node
	broken error // why ExchangeBlocking has failed; Do returns it from then on
}

// Connect opens a session. The dial timeout ends the attempt, even if the dialer ignores it, and so does ctx; not the session.
func (n *Node) Connect(ctx context.Context) (*Session, error) {
	d := n.dialInBackground()
	defer d.cancel()
	timer := time.NewTimer(n.opts.DialTimeout)
	defer timer.Stop()
	select {
	case made := <-d.done:
		switch {
		case made.err != nil && isTimeout(made.err):
			return nil, reasonNoConnection(n.opts.DialTimeout)
		case made.err != nil:
			return nil, reason.Of(made.err)
		}
		return &Session{Inspection: made.found.inspection, Clock: made.found.clock, conn: made.conn, node: n}, nil
	case <-timer.C:
		return nil, reasonNoConnection(n.opts.DialTimeout)
	case <-ctx.Done():
		return nil, reasonConnecting
	}
}

// Abort ends what the session is doing. Any goroutine may call it.
func (s *Session) Abort() { _ = s.conn.wire.Close() }

// Close ends the session. It must not be doing anything.
func (s *Session) Close() { s.conn.close() }

// Do sends commands in one pipeline. It returns an error if the connection breaks, or if the answer takes longer than a node timeout. The error
// of a command that the server refuses stays with the command.
func (s *Session) Do(cmds ...redis.Cmder) error {
	if s.broken != nil {
		return s.broken
	}
	err := s.conn.exchange(cmds)
	switch {
	case err != nil && isTimeout(err):
		return reason.Timeout(s.node.timeout)
	case err != nil:
		return reason.Of(err)
	}
	return nil
}

// ExchangeBlocking is Do for commands that may take so much longer than a node timeout. It returns whether the connection still works.
func (s *Session) ExchangeBlocking(longer time.Duration, cmds ...redis.Cmder) bool {
	defer s.conn.wire.allow(longer)()
	s.broken = s.Do(cmds...)
	return s.broken == nil
}

// Micros returns the server's time at the pool's epoch, in microseconds since 1970.
func (s *Session) Micros() int64 { return s.Clock.Micros - s.Clock.Heard.Mono.Microseconds() }

// CheckRights tries every command that locks need, on keys of our own. They are gone afterwards. locks says why the node grants nothing: our user
// lacks rights, or the server takes no writes now. waiting says which rights are missing that only the queues of waiting calls need.
func (s *Session) CheckRights(own string) (locks, waiting error) {
	key, ctx := own+"check", context.Background()
	tried := [][]any{
		{"hset", key, "x", "x"}, {"hget", key, "x"}, {"hmget", key, "x"}, {"pexpire", key, 1000}, {"pttl", key}, {"del", key},
		{"set", key, "x", "xx"}, {"getrange", key, 0, 0},
		{"evalsha", protocol.LockScript.Digest, 2, key, own + "node", 0, protocol.Peek.String()},
		{"zadd", key, "xx", 0, "x"}, {"zrange", key, 0, 0}, {"zrem", key, "x"}, {"publish", own + "turn:check", "x"}, {"subscribe", own + "turn:check"},
	}
	const forLocks = 9 // the first so many
	var cmds []redis.Cmder
	for _, args := range tried {
		cmds = append(cmds, redis.NewCmd(ctx, args...))
	}
	if err := s.Do(cmds[:forLocks]...); err != nil {
		return err, nil
	}
	_ = s.Do(cmds[forLocks:]...) // locks do without these
	refusal := func(cmds []redis.Cmder) error {
		var refused []string
		var why error
		for _, cmd := range cmds {
			if err := cmd.Err(); err != nil && (strings.HasPrefix(err.Error(), "NOPERM") || strings.Contains(err.Error(), "unknown command")) {
				refused, why = append(refused, "+"+cmd.Name()), err
			}
		}
		if why == nil {
			return nil
		}
		return reason.Format("its user lacks rights (%v): grant it %s, the keys that begin with %s and the channels %sturn:*",
			why, strings.Join(refused, " "), reason.Quote(strings.TrimSuffix(own, voters.Reserved)), own)
	}
	locks, waiting = refusal(cmds[:forLocks]), refusal(cmds[forLocks:])
	if err := cmds[0].Err(); locks == nil && err != nil {
		switch code, _, _ := strings.Cut(err.Error(), " "); code {
		case "MISCONF", "NOREPLICAS", "OOM": // it still answers, and its marker still says that it votes
			locks = reason.Text("it takes no writes: " + err.Error())
		}
	}
	return locks, waiting
}
