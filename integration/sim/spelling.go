package sim

import (
	"fmt"
	"math/rand/v2"
)

// spelling is how a client writes the keyspace's list of nodes. The zero value has the hosts' own
// names, in their order.
type spelling struct {
	byIP  []bool // by node
	order []int  // of the nodes
}

// drawSpelling returns a list with other names for none, some or all of the servers, in any order.
func drawSpelling(r *rand.Rand, nodes int) (s spelling) {
	share := pick(r, []float64{0, 0.5, 0.5, 1})
	for range nodes {
		s.byIP = append(s.byIP, r.Float64() < share)
	}
	if r.IntN(2) == 0 {
		s.order = r.Perm(nodes)
	}
	return s
}

// address returns the client's name for a host.
func (s spelling) address(h *host) string {
	if h.index < len(s.byIP) && s.byIP[h.index] {
		return fmt.Sprintf("10.0.0.%d:6379", h.index+1)
	}
	return h.name
}

// arrange returns the links to the nodes in the order of the client's list.
func (s spelling) arrange(links []*link) (listed []*link) {
	if s.order == nil {
		return links
	}
	for _, i := range s.order {
		listed = append(listed, links[i])
	}
	return listed
}

func (s spelling) String() string { return fmt.Sprintf("IP addresses %v, order %v", s.byIP, s.order) }
