package node

import (
	"cmp"
	"slices"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// maxTogether is how many keys one call of the script has, unless a single request has more: a longer call would keep a server from its
// other clients for longer than it saves.
const maxTogether = 64

// scriptCall is one command of a flight. It is used again, so that a request costs no memory here.
type scriptCall struct {
	protocol.Call
	cmd redis.Cmd // holds the reply only
}

// newCall appends an empty call.
func (f *flight) newCall() *scriptCall {
	i := len(f.calls)
	f.calls = slices.Grow(f.calls, 1)[:i+1]
	if f.calls[i] == nil {
		f.calls[i] = new(scriptCall)
	}
	return f.calls[i]
}

func (c *scriptCall) reset() {
	clear(c.Questions)
	c.Questions = c.Questions[:0]
	c.cmd.SetVal(nil)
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

// unpack splits a flight's requests. Both parts keep their order. answers takes the memory of spare, and unanswered that of the requests.
func (f *flight) unpack(spare []answer) (answers []answer, unanswered []*Request) {
	batch := f.requests
	answers, unanswered = spare[:0], batch[:0]
	for _, c := range f.calls {
		for i, r := range batch[:len(c.Questions)] {
			if v, ok := c.answer(i, r); ok {
				answers = append(answers, answer{v, r})
			} else {
				r.unrun = isNoScript(c.cmd.Err())
				unanswered = append(unanswered, r)
			}
		}
		batch = batch[len(c.Questions):]
	}
	return answers, unanswered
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
