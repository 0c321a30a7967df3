package node

import (
	"context"
	"errors"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/node/dial"
	"github.com/redlock/redlock/internal/node/wire"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/voters"
)

// A subscription has a connection of its own. We read it ourselves, because go-redis hides that a
// server refuses it or stops answering.

const (
	// pingEvery is how long a subscription may be silent before we check that it is alive.
	pingEvery = 2 * time.Second
	// resubscribePause is the least time between failed dials.
	resubscribePause = 100 * time.Millisecond
	// refusedPause is how long we wait before we ask a server again that refused a subscription.
	refusedPause = 30 * time.Second
)

const (
	errMoved    = reason.Text("its node has moved to another server")
	errNewToken = reason.Text("its credentials have changed")
)

// subscriber makes a node's subscriptions, one after another, on the goroutine of its caller.
type subscriber struct {
	// Read-only, or safe for concurrent use.
	index       int
	name        string
	timeout     time.Duration // see Node.timeout
	clock       clock.Clock
	events      Events
	voters      *voters.Voters
	dialer      *dial.Dialer
	identity    *identity
	networkTrip func() time.Duration // see sender.networkTrip

	// Only for subscribe.
	backoff dial.Backoff
}

// subscribe calls ready when the node has confirmed the subscription, and message for each message.
// It returns when the connection breaks or ctx ends. If there never was a subscription, it first
// waits until the next dial is due. Calls must not overlap.
func (s *subscriber) subscribe(ctx context.Context, channel string, ready func(), message func(text string)) error {
	confirmed := false
	tried := s.dialAndListen(ctx, channel, func() { confirmed = true; ready() }, message)
	pause := time.Duration(0)
	if reason.IsForbidden(tried.Err) {
		s.events.NoMessages(s.name, s.dialer.WithoutSecrets(tried.Err))
		pause = refusedPause
	} else if !confirmed && !tried.Free && ctx.Err() == nil {
		now := s.clock.Mono()
		s.backoff.Failed(tried, resubscribePause)
		pause = s.backoff.Due(now).Sub(now)
	}
	select {
	case <-time.After(pause):
	case <-ctx.Done():
	}
	return tried.Err
}

// dialAndListen returns the result of its dial, with the error that has ended the subscription.
func (s *subscriber) dialAndListen(ctx context.Context, channel string, ready func(), message func(text string)) dial.Result {
	attempt := s.dialer.Start(dial.ForSubscription, s.networkTrip())
	defer attempt.Cancel()
	select {
	case made := <-attempt.Done():
		if made.Err == nil {
			runID, _ := s.voters.Identify(s.index, made.Inspection)
			sub := subscription{conn: made.Conn, server: protocol.ServerIDOf(runID), node: s.identity,
				slot: s.voters.Slot(s.index), timeout: max(s.timeout, keepLate)}
			made.Err = sub.listen(ctx, channel, ready, message)
		}
		return made
	case <-ctx.Done():
		return dial.Result{Err: ctx.Err()}
	}
}

// subscription is a connection that receives the messages of one channel.
type subscription struct {
	conn    *dial.Conn
	server  protocol.ServerID // behind conn
	node    *identity
	slot    protocol.Slot
	timeout time.Duration
}

// listen returns when the connection is of no more use, and closes it.
func (s subscription) listen(ctx context.Context, channel string, ready func(), message func(text string)) error {
	c := s.conn
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Wire.Close() })()

	// 1. Subscribe. To check that the connection is alive, send the same command again: every
	// server answers that in the same way.
	_, subscribe := s.slot.Messaging()
	command := wire.AppendCommand(nil, []any{subscribe, s.slot.Tag + channel})
	in, asked, confirmed := c.Wire.Replies(), false, false
	for silent := true; ; {
		if c.HasNewToken() {
			return errNewToken
		}
		if current := s.node.server(); current != s.server && current != protocol.UnknownServer {
			// An old master keeps the subscription, but the new one would not count it.
			return errMoved
		}
		if silent {
			if asked {
				return errors.New("no answer to a ping")
			}
			_ = c.Wire.SetWriteDeadline(time.Now().Add(s.timeout))
			if _, err := c.Wire.Write(command); err != nil {
				return err
			}
			asked = true
		}

		// 2. Read the next message or confirmation.
		limit := pingEvery
		if asked {
			limit = s.timeout
		}
		_ = c.Wire.SetReadDeadline(time.Now().Add(limit))
		_, err := in.Peek(1)
		if silent = err != nil && wire.IsTimeout(err); silent {
			continue
		}
		if err != nil {
			return err
		}
		_ = c.Wire.SetReadDeadline(time.Now().Add(s.timeout))
		reply, err := wire.ReadMessage(in)
		if err != nil {
			return err
		}
		asked = false
		switch {
		case reply[0] == "message", reply[0] == "smessage":
			message(s.slot.Untag(reply[2]))
		case reply[0] == "sunsubscribe":
			return errMoved
		case !confirmed:
			confirmed = true
			ready()
		}
	}
}
