package redlock

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/permit"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/survey"
	"github.com/redlock/redlock/internal/token"
)

// Holding is what the nodes say about one resource. It is a snapshot for diagnosis: when you read it, the lock may have another owner.
type Holding struct {
	Resource   string
	Holders    []*Holder    // who holds it: one process, several that read, or one for each permit; none if it is free
	Stragglers []*Holder    // those on too few nodes: calls under way, or what a dead process has left. They expire by themselves
	Waiting    []*Waiter    // processes that wait for it, the next one first; at most 100
	Silent     []*NodeError // nodes that did not answer, and why
}

// Waiter is a process that waits for a resource.
type Waiter struct {
	Label string    // of its pool, see WithLabel; spaces and / are replaced by _
	Since time.Time // by the nodes' clocks
	Reads bool      // it waits in RLock
}

// Inspect returns who holds a resource, since when, and who waits for it. It works while no node has a vote, and on connections of its own, so
// it delays no lock. If fewer than a majority of the nodes answer, it returns what they say, with an error that matches ErrNoQuorum.
//
// Any name may be that of a semaphore, so Inspect asks each node about 1 024 keys.
func (p *Pool) Inspect(ctx context.Context, resource string) (*Holding, error) {
	if _, err := checkResources([]string{resource}); err != nil {
		return nil, err
	}
	resource = strings.Clone(resource) // the result keeps it, and the caller may reuse its bytes
	s, err := p.openSurvey(ctx, p.nodes.BaseTimeout())
	if err != nil {
		return nil, err
	}
	defer s.Close()
	h := p.holdingsOf(s, []string{resource})[0]
	p.addPermits(s, h, s.FindPermits(resource))
	return h, p.checkMajority(ctx, s, resource)
}

// Holdings returns the locks whose resource matches a pattern, in no order. In the pattern, * stands for any text, ? for one character, and
// [ab] for one of these. It finds keys by SCAN: that delays nobody, but needs its ACL permission. A lock that is taken or released meanwhile may
// be missing. If fewer than a majority of the nodes answer to the end, the last error says so.
//
// With WithKeyPrefix(""), it leaves out keys that do not look like locks of this library.
func (p *Pool) Holdings(ctx context.Context, pattern string) iter.Seq2[*Holding, error] {
	pattern = strings.Clone(pattern)
	return func(yield func(*Holding, error) bool) {
		s, err := p.openSurvey(ctx, p.nodes.BaseTimeout())
		if err != nil {
			yield(nil, err)
			return
		}
		defer s.Close()
		permits := s.ScanPermits(pattern)
		for names := range s.Resources(pattern, slices.Collect(maps.Keys(permits))) {
			for _, h := range p.holdingsOf(s, names) {
				p.addPermits(s, h, permits[h.Resource])
				isForeignLock := p.opts.prefix != "" && len(h.Holders)+len(h.Stragglers) > 0 // without a prefix, it may be any key
				if (h.isOurs() || isForeignLock) && !yield(h, nil) {
					return
				}
			}
		}
		if err := p.checkMajority(ctx, s, pattern); err != nil {
			yield(nil, err)
		}
	}
}

// openSurvey connects to all nodes. Once a majority is connected, it waits for the others no longer than limit.
func (p *Pool) openSurvey(ctx context.Context, limit time.Duration) (*survey.Survey, error) {
	if ctx == nil {
		return nil, errNilContext
	}
	select {
	case <-p.life.Closing():
		return nil, ErrClosed
	default:
		return survey.Open(ctx, p.nodes.All, p.clock, limit, p.life.Closing()), nil
	}
}

// silentNodes returns the nodes that have failed during a survey, and why.
func (p *Pool) silentNodes(s *survey.Survey) (all []*NodeError) {
	for i, err := range s.Silent {
		if err != nil {
			all = append(all, &NodeError{p.voters.Nodes[i], err})
		}
	}
	return all
}

// checkMajority returns an error if fewer than a majority of the nodes have answered.
func (p *Pool) checkMajority(ctx context.Context, s *survey.Survey, resource string) error {
	silent, need := p.silentNodes(s), protocol.Majority(len(p.nodes.All))
	if answered := len(s.Nodes) - len(silent); answered < need {
		return &QuorumError{Op: "inspect", Resources: []string{resource}, Need: need, Granted: answered, Nodes: silent, verdict: ErrNoQuorum,
			ctxErr: ctx.Err()}
	}
	return nil
}

// holdingsOf asks all nodes about resources, and returns who holds and awaits each of them.
func (p *Pool) holdingsOf(s *survey.Survey, resources []string) []*Holding {
	nodes := s.Look(resources)
	silent, now := p.silentNodes(s), s.Time()
	all := make([]*Holding, len(resources))
	for j, resource := range resources {
		h := &Holding{Resource: resource, Silent: silent}
		found, places := map[string]*candidate{}, []protocol.Place(nil)
		for _, keys := range nodes {
			if keys == nil {
				continue
			}
			h.countKey(keys[j], now, found)
			for _, z := range keys[j].Queue {
				places = append(places, protocol.NewPlace(uint64(z.Score), protocol.Waiter(z.Member.(string))))
			}
		}
		h.decideHolders(found, protocol.Majority(len(p.nodes.All)))
		h.listWaiters(places, len(nodes)-len(silent)-p.need+1)
		all[j] = h
	}
	return all
}

// addPermits adds the holders of a semaphore's other permits to the holding of permit 0. Those who wait stand in that one's queue, too.
func (p *Pool) addPermits(s *survey.Survey, h *Holding, permits []string) {
	for some := range slices.Chunk(permits, survey.Batch) {
		for _, other := range p.holdingsOf(s, some) {
			h.Holders, h.Stragglers = append(h.Holders, other.Holders...), append(h.Stragglers, other.Stragglers...)
		}
	}
	h.Silent = p.silentNodes(s)
}

// candidate is a process that some nodes name.
type candidate struct {
	*Holder
	marks int // nodes on which an operator has revoked its lock
}

// countKey adds what one node says to found, by the IDs of the tokens. Values of other libraries have none.
func (h *Holding) countKey(k survey.Key, now time.Time, found map[string]*candidate) {
	add := func(value string, left time.Duration) {
		var named Holder
		named.Resource, named.Permit = permit.Parse(h.Resource)
		if named.identify(value, now); !named.Since.IsZero() {
			named.ID = token.ID(value)
		}
		name := cmp.Or(named.ID, value)
		who := found[name]
		if who == nil {
			who = &candidate{Holder: &named}
			found[name] = who
		}
		if who.Reads = who.Reads || named.Reads; named.Revoked {
			who.marks++
		}
		if who.Nodes++; left < 0 || who.Left < 0 {
			who.Left = -1
		} else {
			who.Left = max(who.Left, left)
		}
	}
	switch {
	case !k.Exists, protocol.IsOffer(k.Value):
	case k.Value == protocol.SharedValue:
		for _, z := range k.Readers {
			if left := time.UnixMilli(int64(z.Score)).Sub(now); left > 0 {
				add(z.Member.(string), left.Truncate(time.Millisecond))
			}
		}
	default:
		add(k.Value, k.Left)
	}
}

// decideHolders decides who holds the resource: the readers that enough nodes name, or the one other process that most of them name. Silent nodes may
// name anybody. But a lock is revoked only if a majority says so: otherwise its holder may go on.
func (h *Holding) decideHolders(found map[string]*candidate, majority int) {
	byNodes := slices.SortedFunc(maps.Keys(found), func(a, b string) int {
		return cmp.Or(found[b].Nodes-found[a].Nodes, found[a].Since.Compare(found[b].Since), strings.Compare(a, b))
	})
	need, shared := max(1, majority-len(h.Silent)), false
	for _, name := range byNodes {
		who := found[name]
		who.Revoked = who.marks >= majority
		if who.Nodes >= need && (len(h.Holders) == 0 || who.Reads && shared) {
			h.Holders, shared = append(h.Holders, who.Holder), who.Reads
		} else {
			h.Stragglers = append(h.Stragglers, who.Holder)
		}
	}
}

// listWaiters sets who waits, from the places in all nodes' queues. That takes as many nodes as it takes to refuse an acquire: fewer may have denied
// one that succeeded. A waiter has an earlier place on a node that missed a change.
func (h *Holding) listWaiters(places []protocol.Place, need int) {
	slices.Sort(places)
	nodes := map[protocol.Waiter]int{}
	for _, place := range places {
		w := place.Waiter()
		// An older client stays in the queue when it takes a free key.
		served := func(who *Holder) bool {
			return w.IsLegacy() && protocol.WaiterLabel(who.Label) == w.Label() && place.Since().Before(who.Since)
		}
		if nodes[w]++; nodes[w] == max(1, need) && !slices.ContainsFunc(h.Holders, served) {
			h.Waiting = append(h.Waiting, &Waiter{Label: w.Label(), Since: place.Since(), Reads: w.Reads()})
		}
	}
}

// isOurs returns whether a lock of this library is among the keys.
func (h *Holding) isOurs() bool {
	return slices.ContainsFunc(append(slices.Clip(h.Holders), h.Stragglers...), func(who *Holder) bool { return !who.Since.IsZero() })
}
