package voters

import (
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/voters/serverinfo"
)

// A best-effort pool has no restart guard, and a server votes as soon as it answers. No restart delay then hides how long we take to find a
// server that is back, or to leave a master that has been replaced. So both have to be about as quick as in a plain Redis client. This file
// has the timing for that.

const (
	// OutagePause is the time between attempts during an outage, see IsOutage.
	OutagePause = 50 * time.Millisecond

	// After a replica has left, its master's name is looked up this often, and for this long.
	promotionPause = 250 * time.Millisecond
	promotionTime  = 10 * time.Second
)

// permanentErrors begin the replies that only an operator can end.
var permanentErrors = []string{"CROSSSLOT", "ERR ", "MISCONF", "NOAUTH", "NOPERM", "OOM", "WRONGPASS", "WRONGTYPE"}

// IsOutage returns whether a node that has failed for this reason may vote again at any moment, so that quick retries are worth it. That is
// never so with a guard, where a server that returns has a restart delay before it.
func (o *Options) IsOutage(why error) bool {
	return o.Guard == 0 && !slices.ContainsFunc(permanentErrors, func(code string) bool { return strings.HasPrefix(why.Error(), code) })
}

// promotionWatch is the suspicion that a replica has left to become the master. In a planned failover the old master is told only later, and
// meanwhile grants the locks that other clients take on the new one.
type promotionWatch struct {
	until clock.Mono // when the suspicion ends; 0 if there is none
}

// note compares two successive inspections. Fewer replicas raise the suspicion, and another run ends it: the node has found a new server.
func (p *promotionWatch) note(before, after serverinfo.Server, now clock.Mono) {
	switch {
	case after.Run != before.Run:
		p.until = 0
	case after.Replicas.Connected < before.Replicas.Connected:
		p.until = now.Add(promotionTime)
	}
}

// nextInspection returns when to count a server's replicas again: very soon under a suspicion, soon if it has any that could leave, and
// never if it does not show them.
func (p *promotionWatch) nextInspection(s serverinfo.Server, now clock.Mono) clock.Mono {
	switch {
	case now < p.until:
		return now.Add(promotionPause)
	case s.Replicas.Connected > 0:
		return now.Add(shortInterval)
	case s.Replicas.Connected == serverinfo.Unreadable:
		return clock.Never
	}
	return now.Add(longInterval)
}

// WantsLookup returns whether the node's name, which was last looked up so long ago, may lead to a promoted replica by now.
func (v *Voter) WantsLookup(age time.Duration) bool {
	return v.promotion.until > 0 && age >= promotionPause && v.cfg.Clock.Mono() < v.promotion.until
}
