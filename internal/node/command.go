package node

import (
	"cmp"
	"context"
	"slices"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// maxTogether is how many keys one call of the script has, unless a single request has more: a longer call would keep a server from its
// other clients for longer than it saves.
const maxTogether = 64

// scriptCall is one command of a pipeline. Its lists are used again, so that a request costs no memory here.
type scriptCall struct {
	protocol.Call
	args []any
	cmd  *redis.Cmd
}

// pack appends the script calls for a batch to n.cmds, in its order.
func (n *Node) pack(batch []*Request) {
	for _, c := range n.calls { // of the last pipeline
		clear(c.Questions)
		clear(c.args)
	}
	n.calls = n.calls[:0]
	for len(batch) > 0 {
		k, latest := together(batch)
		n.calls = slices.Grow(n.calls, 1)[:len(n.calls)+1]
		c := &n.calls[len(n.calls)-1]
		c.Call = protocol.Call{Questions: c.Questions[:0], State: n.state, Marker: n.voter.Marker(), Latest: latest}
		for _, r := range batch[:k] {
			c.Questions = append(c.Questions, r.Question)
		}
		c.args = c.AppendArgs(append(c.args[:0], "evalsha", &protocol.LockScript.Digest))
		c.cmd = redis.NewCmd(context.Background(), c.args...)
		n.cmds = append(n.cmds, c.cmd)
		batch = batch[k:]
	}
}

// together returns how many requests go into one call, and their latest second: that of the first one that has any. A request with another
// one, for its node timeout, would be refused too early or applied too late. Applied a second early is fine: its own has one to spare. A
// request that is sent again goes alone: it may be the one for which the server refused the call.
func together(batch []*Request) (k int, latest int64) {
	keys := 0
	for _, r := range batch {
		keys += len(r.Keys)
		if r.Op.MayCreate() {
			latest = cmp.Or(latest, r.latest)
			if r.latest != latest && r.latest != latest+1 {
				break
			}
		}
		if k > 0 && (keys > maxTogether || r.Resent || batch[0].Resent) {
			break
		}
		k++
	}
	return k, latest
}

// answer is a request with what the server has answered.
type answer struct {
	protocol.Answer
	to *Request
}

// unpack splits the batch that was packed last. Both parts keep its order; unanswered takes its memory.
func (n *Node) unpack(batch []*Request) (answers []answer, unanswered []*Request) {
	clear(n.answers)
	n.answers, unanswered = n.answers[:0], batch[:0]
	for _, c := range n.calls {
		for i, r := range batch[:len(c.Questions)] {
			if v, ok := c.answer(i, r); ok {
				n.answers = append(n.answers, answer{v, r})
			} else {
				r.unrun = isNoScript(c.cmd.Err())
				unanswered = append(unanswered, r)
			}
		}
		batch = batch[len(c.Questions):]
	}
	return n.answers, unanswered
}

// answer returns the answer to r, the call's request i. ok is false if there is none, or if r must be sent again because the server has
// refused the whole call.
func (c *scriptCall) answer(i int, r *Request) (v protocol.Answer, ok bool) {
	switch err := c.cmd.Err(); {
	case err == nil:
		return c.Answer(i, c.cmd.Val()), true
	case !isServerError(err), isRefusedCall(err) && !r.Resent:
		return protocol.Answer{}, false
	default:
		return protocol.Failed(reason.Of(err)), true
	}
}
