package node

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// A subscription has a connection of its own. We read it ourselves, because go-redis hides that a server refuses it or stops answering.

const (
	// pingEvery is how long a subscription may be silent before we check that it is alive.
	pingEvery = 2 * time.Second
	// refusedPause is how long we wait before we ask a server again that refused a subscription.
	refusedPause = 30 * time.Second
)

const errMoved = reason.Text("its node has moved to another server")

// Subscribe calls ready when the node has confirmed the subscription, and message for each message. It returns when the connection breaks
// or ctx ends.
func (n *Node) Subscribe(ctx context.Context, channel string, ready func(), message func(text string)) error {
	err := n.listen(ctx, channel, ready, message)
	if err != nil && (strings.HasPrefix(err.Error(), "NOPERM") || strings.HasPrefix(err.Error(), "ERR unknown command")) {
		n.events.NoMessages(n.name, reason.WithoutSecrets(err, n.opts.Username, n.opts.Password))
		select {
		case <-time.After(refusedPause):
		case <-ctx.Done():
		}
	}
	return err
}

func (n *Node) listen(ctx context.Context, channel string, ready func(), message func(text string)) error {
	// 1. Connect, in the same way as for requests.
	d := n.dialInBackground(n.subscribers, n.currentRoute)
	defer d.cancel()
	var c *conn
	var server protocol.ServerID
	select {
	case made := <-d.done:
		if made.err != nil {
			return made.err
		}
		d.cancel() // a second dialer may be running
		runID, _ := n.voters.Identify(n.index, made.found.inspection)
		c, server = made.conn, serverID(runID)
	case <-ctx.Done():
		return ctx.Err()
	}
	defer c.close()
	defer context.AfterFunc(ctx, func() { _ = c.wire.Close() })()

	// 2. Subscribe. To check that the connection is alive, send the same command again: every server answers that in the same way.
	_, subscribe := n.slot.Messaging()
	command := appendCommand(nil, []any{subscribe, n.slot.Tag + channel})
	in, asked, confirmed := c.wire.replies(), false, false
	for silent := true; ; {
		if c.login.isOutdated() {
			return errNewToken
		}
		if seat := n.Server(); seat != server && seat != protocol.UnknownServer {
			return errMoved // an old master keeps the subscription, but the new one would not count it
		}
		if silent {
			if asked {
				return errors.New("no answer to a ping")
			}
			_ = c.wire.SetWriteDeadline(time.Now().Add(n.timeout))
			if _, err := c.wire.Write(command); err != nil {
				return err
			}
			asked = true
		}

		// 3. Read the next message or confirmation.
		limit := pingEvery
		if asked {
			limit = max(n.timeout, pingEvery)
		}
		_ = c.wire.SetReadDeadline(time.Now().Add(limit))
		_, err := in.Peek(1)
		if silent = err != nil && isTimeout(err); silent {
			continue
		}
		if err != nil {
			return err
		}
		_ = c.wire.SetReadDeadline(time.Now().Add(n.timeout))
		reply, err := readMessage(in)
		if err != nil {
			return err
		}
		asked = false
		switch {
		case reply[0] == "message", reply[0] == "smessage":
			message(n.slot.Untag(reply[2]))
		case reply[0] == "sunsubscribe":
			return errMoved
		case !confirmed:
			confirmed = true
			ready()
		}
	}
}

// readMessage reads the three parts of a message, or of a subscription's confirmation, whose last part is a number.
func readMessage(in *bufio.Reader) (parts [3]string, err error) {
	reply, err := readReply(in)
	if refusal, ok := reply.(serverError); ok {
		return parts, refusal
	}
	list, _ := reply.([]any)
	if len(list) != len(parts) {
		return parts, cmp.Or(err, error(errReplyShape))
	}
	for i := range parts {
		parts[i], _ = list[i].(string)
	}
	return parts, nil
}
