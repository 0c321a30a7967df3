package cluster

import (
	"iter"
	"strings"
)

// row is a line of CLUSTER NODES, such as
//
//	<id> 10.0.0.1:6379@16379 myself,master <master> <ping-sent> <pong-recv> <epoch> connected 0-5460 7000 [42->-<id>]
type row struct {
	id, idAndAddr, flags, epoch, slots string
}

// rows yields the lines of a reply that have all fields.
func rows(text string) iter.Seq[row] {
	const id, addr, flags, epoch, link = 0, 1, 2, 6, 7
	return func(yield func(row) bool) {
		for line := range strings.Lines(text) {
			line = strings.TrimSpace(line)
			f, rest := [link + 1]string{}, line
			for i := range f {
				f[i], rest, _ = strings.Cut(rest, " ")
			}
			if f[link] != "" && !yield(row{f[id], line[:len(f[id])+1+len(f[addr])], f[flags], f[epoch], rest}) {
				return
			}
		}
	}
}

func (r *row) has(flag string) bool {
	for each := range strings.SplitSeq(r.flags, ",") {
		if each == flag {
			return true
		}
	}
	return false
}

// ownsSlots relies on the order of a row: slots that are being imported come last, in brackets.
func (r *row) ownsSlots() bool { return r.slots != "" && r.slots[0] != '[' && r.has("master") }
