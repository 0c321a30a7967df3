package node

import (
	"sync"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/node/dial"
	"github.com/redlock/redlock/internal/voters"
)

// Arrears is Ledger.
type Arrears = Ledger

// Arrears is Ledger.
func (n *Node) Arrears() *Ledger { return n.Ledger() }

var groups sync.Map // by their voters, from New until KeepAbreast

// New is Group.Add.
func New(_ int, r dial.Route, vs *voters.Voters, ev Events) *Node {
	g, _ := groups.LoadOrStore(vs, NewGroup(vs, ev))
	return g.(*Group).Add(r)
}

// KeepAbreast ends the calls of New.
func KeepAbreast(nodes []*Node) { groups.Delete(nodes[0].voters) }

// Cluster is left to Group.Add.
type Cluster struct{}

// NewCluster is left to Group.Add.
func NewCluster(dial.Route, clock.Clock, time.Duration) *Cluster { return nil }

// FollowSlot is left to Group.Add.
func (*Node) FollowSlot(*Cluster) {}
