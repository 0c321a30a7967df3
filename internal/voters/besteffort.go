package voters

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/voters/serverinfo"
)

// A best-effort pool has no restart guard, and a server votes as soon as it answers. No restart
// delay then hides how long we take to find a server that is back, or to leave a master that has
// been replaced. So both have to be about as quick as in a plain Redis client. This file has the
// timing for that.

const (
	// OutagePause is the time between attempts during an outage, see IsOutage.
	OutagePause = 50 * time.Millisecond

	// After a replica has left, its master's name is looked up this often, and for this long.
	promotionPause = 250 * time.Millisecond
	promotionTime  = 10 * time.Second

	// A server with more connections than this is crowded: each may be a pool's, and all pools see
	// the replica leave.
	crowdedAbove = 100

	// crowdedPause is the longest time from a planned failover of a crowded server to the start of
	// a lookup. A pool has to follow within 3 s, which leaves 0.5 s for the dial. It must not grow
	// with the crowd, because a lock can get two owners meanwhile.
	crowdedPause = 2500 * time.Millisecond
)

// permanentErrors begin the replies that only an operator can end.
var permanentErrors = []string{"CROSSSLOT", "ERR ", "MISCONF", "NOAUTH", "NOPERM", "OOM", "WRONGPASS", "WRONGTYPE"}

// IsOutage returns whether a node that has failed for this reason may vote again at any moment, so
// that quick retries are worth it. That is never so with a guard, where a server that returns has a
// restart delay before it.
func (o *Options) IsOutage(why error) bool {
	return o.Mode() == BestEffort && !slices.ContainsFunc(permanentErrors, func(code string) bool { return strings.HasPrefix(why.Error(), code) })
}

// WantsLookup returns whether the name of an uncrowded server, which was last looked up so long
// ago, may lead to a promoted replica by now. It needs no timer: each count of replicas wakes the
// node.
func (v *Voter) WantsLookup(age time.Duration) bool { return v.promotion.wantsLookup(age) }

// NextLookup returns when to look for the successor of a crowded server, given the times of the
// last dial. The last lookup begins after the suspicion, so that it finds a name that has moved at
// its end.
func (v *Voter) NextLookup(began, ended clock.Mono) clock.Mono {
	return v.promotion.nextLookup(began, ended)
}

// promotionWatch is the suspicion that a replica has left to become the master. In a planned
// failover the old master is told only later, and meanwhile grants the locks that other clients
// take on the new one.
type promotionWatch struct {
	cfg      *config
	node     int
	schedule *inspectionSchedule

	counted clock.Mono // when the replicas were last counted
	until   clock.Mono // when the suspicion ends; 0 if there is none
	crowded bool       // the server was, when the replica left

	// The lookups of a crowded server. Both are random, so that pools do not dial together.
	first clock.Mono
	pause time.Duration
}

// note compares two successive inspections. Fewer replicas raise the suspicion, and another run
// ends it: the node has found a new server.
func (p *promotionWatch) note(before, after serverinfo.Server, now clock.Mono) {
	p.counted = now
	switch {
	case after.Run != before.Run:
		p.until = 0
	case after.Replicas.Connected < before.Replicas.Connected:
		if p.until == 0 || now > p.until.Add(crowdedPause) { // or else it could postpone a lookup
			p.first = now.Add(rand.N(crowdedPause - shortInterval)) // the count has taken the rest
			p.pause = crowdedPause - rand.N(crowdedPause/10)
		}
		p.until, p.crowded = now.Add(promotionTime), after.Clients > crowdedAbove
	}
}

// isHurried returns whether there is a suspicion, on a server that can afford frequent dials.
func (p *promotionWatch) isHurried(now clock.Mono) bool {
	return p.until > 0 && now < p.until && !p.crowded
}

// wantsLookup returns whether an uncrowded server is due for a lookup, see Voter.WantsLookup.
func (p *promotionWatch) wantsLookup(age time.Duration) bool {
	return p.until > 0 && age >= promotionPause && p.isHurried(p.cfg.Clock.Mono())
}

// nextLookup returns when a crowded server is due for a lookup, see Voter.NextLookup.
func (p *promotionWatch) nextLookup(began, ended clock.Mono) clock.Mono {
	if !p.crowded || began >= p.until {
		return clock.Never
	}
	if began < p.first {
		return p.first
	}
	return max(began.Add(p.pause), ended.Add(promotionPause))
}

// nextCount returns when to count the server's replicas again: very soon in a hurry, soon if it has
// any that could leave, and never if it does not show them. A slot follows its census instead.
func (p *promotionWatch) nextCount(known serverinfo.Replicas) clock.Mono {
	switch {
	case p.cfg.Mode() == Guarded, p.cfg.Slot(p.node).InCluster():
		return clock.Never
	case p.isHurried(p.counted):
		return p.counted.Add(promotionPause)
	case known.Connected > 0, p.counted < p.until:
		return p.counted.Add(shortInterval)
	case known.Connected == serverinfo.Unreadable:
		return clock.Never
	default:
		return p.counted.Add(longInterval)
	}
}

// countReplicas reads one section of INFO, a tenth of the whole, and asks for an inspection if the
// section differs from the known server or is refused. It returns false if the connection broke.
func (p *promotionWatch) countReplicas(c Conn, known serverinfo.Server) bool {
	p.counted = p.cfg.Clock.Mono()
	info := redis.NewStringCmd(context.Background(), "info", "replication")
	if !c.Exchange(info) {
		return false
	}
	s := serverinfo.ParseReplication(info.Val())
	if s.Replicas.Connected != known.Replicas.Connected || s.NotMaster != known.NotMaster ||
		s.Promoted != known.Promoted {
		p.schedule.inspectSoon()
	}
	return true
}
