package node

import (
	"context"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// maxTogether is how many keys one call of the script has, unless a single request has more: a longer call would keep a server from its
// other clients for longer than it saves.
const maxTogether = 64

// replyRef is where the answer to a request is: one element of a command's reply.
type replyRef struct {
	cmd   *redis.Cmd
	index int
	size  int // of the reply
}

// pack appends the script calls for a batch to n.cmds, in its order.
func (n *Node) pack(batch []*Request) {
	n.replies = n.replies[:0]
	for _, c := range n.calls {
		clear(c.Questions)
		clear(c.args) // of the last pipeline
	}
	for i := 0; len(batch) > 0; i++ {
		k, latest := together(batch)
		cmd := n.call(i, batch[:k], latest)
		n.cmds = append(n.cmds, cmd)
		for index := range k {
			n.replies = append(n.replies, replyRef{cmd, 1 + index, 1 + k}) // the time comes first
		}
		batch = batch[k:]
	}
}

// together returns how many requests go into one call, and their latest second: that of the first one that has any. A request with another
// one, for its node timeout, would be refused too early or applied too late. Applied a second early is fine: its own has one to spare. A
// request that is sent again goes alone: it may be the one for which the server refused the call.
func together(batch []*Request) (k int, latest *int64) {
	keys := 0
	for _, r := range batch {
		keys += len(r.Keys)
		if r.Op.MayCreate() {
			if latest == nil {
				latest = &r.latest
			}
			if r.latest != *latest && r.latest != *latest+1 {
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

// scriptCall is a call of the script. Its lists are used again, so that a request costs no memory here.
type scriptCall struct {
	protocol.Call
	args []any
}

// call returns the command for some requests. i is how many calls the pipeline has already.
func (n *Node) call(i int, rs []*Request, latest *int64) *redis.Cmd {
	if i == len(n.calls) {
		n.calls = append(n.calls, new(scriptCall))
	}
	c := n.calls[i]
	c.Call = protocol.Call{Questions: c.Questions[:0], State: n.state, Marker: n.marker}
	if latest != nil {
		c.Latest = *latest
	}
	for _, r := range rs {
		c.Questions = append(c.Questions, r.Question)
	}
	c.args = c.AppendArgs(append(c.args[:0], "evalsha", digest))
	return redis.NewCmd(context.Background(), c.args...)
}

// answer returns the answer to request i of the batch. ok is false if there is none, or if the request must be sent again because the
// server has refused the whole call.
func (n *Node) answer(i int, r *Request) (v protocol.Answer, ok bool) {
	ref := n.replies[i]
	err := ref.cmd.Err()
	switch {
	case err != nil && !isServerError(err) || isRefusedCall(err) && !r.Resent:
		r.unrun = isNoScript(err)
		return protocol.Answer{}, false
	case err != nil:
		return protocol.Failed(reason.Of(err)), true
	}
	list, _ := ref.cmd.Val().([]any)
	if micros, ok := ref.cmd.Val().(int64); ok { // one request, and all went as asked
		list = []any{micros, min(micros, 1)}
	}
	if len(list) != ref.size {
		return protocol.Failed(reason.Unexpected), true
	}
	if absence, ok := list[ref.index].([]any); ok && r.Op == protocol.Unlock {
		return parseAbsence(r, absence, n.marker), true
	}
	micros, _ := list[0].(int64)
	return parse(r, list[ref.index], micros), true
}
