package main

import (
	"fmt"
	"strings"
)

// A pool's next waiter follows the holder of a lock: it sends FOLLOW while the holder works, and
// waits at a gate. A key that has the holder's token counts as granted to the follower. The
// holder's Unlock opens the gate and sends a pass, which puts the follower's token into such keys.
// Nobody waits for the pass, so a follower may own the lock while its keys still name the holder.
//
// The model has a run of three (H, F and G), and a rival R that knows nothing of followers, as
// clients of earlier releases do. There are three promises:
//
//   - No two owners count on the node at the same time.
//   - Of two owners whose fencing tokens the node carries, the later one has the higher token.
//   - Once all have ended and their releases are complete, the node has no token of theirs.
//
// One node and one key suffice, because any two quorums share a node, and any two rivals share a
// key. The other nodes may answer anything: a client may win, go on or fail at any moment, whatever
// this node has said. That includes a follower that ends because its holder's Unlock shows a loss.
//
// A request that has been sent may arrive at any later time, any number of times, or never. Its
// answer counts at once or never. A real vote counts from the moment in which its request leaves,
// and so ends earlier than here.
//
// These need no step of their own:
//   - An offer to a waiter. It denies FOLLOW, which is like a FOLLOW that is lost.
//   - A handoff. It dismisses the holder's follower, and takes only keys with the holder's token.
//   - Lost counters. A node gets them back before it votes again, see fence.go.

// gateRules are the rules of the protocol that a model breaks, and the promises that it checks.
type gateRules struct {
	// leftovers checks the third promise instead of the first two. Neither search needs the other's
	// part of the state, so two searches are much smaller than one.
	leftovers bool

	noTopUp       bool // FOLLOW leaves the expiry of the holder's key as it is
	noVote        bool // FOLLOW is granted during the restart delay
	takesMark     bool // FOLLOW accepts a revocation mark
	takesEarlier  bool // FOLLOW accepts the token of any earlier holder of the run
	longerTTL     bool // a follower may have a longer TTL than its holder
	early         bool // FOLLOW is sent before the holder's fencing token is settled
	keptInDelay   bool // a lock delay does not dismiss the follower
	keptInReserve bool // ReserveFence does not dismiss the follower
	plainAtOnce   bool // a pass is repeated as a plain release
	plainInDelay  bool // a pass is repeated as a plain release during the follower's lock delay
	onlyGranted   bool // a follower's release goes only to nodes that may have granted its requests
	unordered     bool // a follower's release is complete although a pass to it may still arrive
}

const (
	gateTTL   = 2
	gateDelay = 1 // the lock delay
)

// gateToken is a client, or the value of the key.
type gateToken int8

const (
	gateH gateToken = iota
	gateF
	gateG
	gateR
	gateMark
	gateFree

	gateClients = gateR + 1
)

func (t gateToken) String() string { return [...]string{"H", "F", "G", "R", "a mark", "nothing"}[t] }

func (t gateToken) follows() bool { return t == gateF || t == gateG }

// gateSet is a set of clients.
type gateSet uint8

func (t gateToken) set() gateSet { return 1 << t }

type gateState struct {
	key    gateToken
	left   int8 // ticks until the key expires
	guard  int8 // ticks until the node votes again after a restart
	client [gateClients]gateClient

	// Fencing tokens are known only by their order.
	reached gateSet // the counter has reached the fencing tokens of these clients
	carried gateSet // these have been owners, and have counted on the counter
	fell    bool    // the last of them may have no higher token than an earlier one
}

type gateClient struct {
	phase gatePhase
	vote  int8 // for how long it counts on the node

	above gateSet // the node has granted it a higher fencing token than those of these clients

	delayed bool // it has sent the HOLD of a lock delay
	passed  bool // it has opened its follower's gate, and sent a pass

	// Only for leftovers.
	tooLate  bool // the last second of its acquires and renewals is over
	wrote    bool // one of them has set the key; only with gateRules.onlyGranted
	released bool // its release is complete, and is not repeated
}

type gatePhase int8

const (
	gateIdle     gatePhase = iota
	gateWaits              // it has sent FOLLOW, and its gate is shut
	gateAsks               // it has sent ACQUIRE, or its gate has opened
	gateOwns               // its work runs
	gateDelaying           // its work was interrupted, and a write may still land
	gateEnded
)

func (s gateState) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "the key has %v for %d, no vote for %d", s.key, s.left, s.guard)
	for t, c := range s.client {
		if c.phase != gateIdle {
			phase := [...]string{"", "waits", "asks", "owns", "delays", "has ended"}[c.phase]
			fmt.Fprintf(&b, "; %v %s, vote %d", gateToken(t), phase, c.vote)
		}
	}
	return b.String()
}

func (gateRules) initial() []gateState {
	s := gateState{key: gateFree}
	s.client[gateH].phase, s.client[gateR].phase = gateAsks, gateAsks
	return []gateState{s}
}

func (r gateRules) wrong(s gateState) string {
	owners, released := 0, true
	for _, c := range s.client {
		if c.vote > 0 && (c.phase == gateOwns || c.phase == gateDelaying) {
			owners++
		}
		released = released && (c.released || c.phase == gateIdle)
	}
	switch {
	case owners > 1:
		return "two owners"
	case s.fell:
		return "a fencing token does not rise"
	case r.leftovers && released && s.key < gateClients:
		return "a key is left behind"
	}
	return ""
}

// ttl returns the TTL of a client. G's is the longest, and so the restart guard.
func (r gateRules) ttl(t gateToken) int8 {
	if r.longerTTL && t.follows() {
		return gateTTL + 1
	}
	return gateTTL
}

// gateRun returns a run with the expected verdict.
func gateRun(name string, convicted bool, says string, r gateRules) run {
	return run{"gate/" + name, says, convicted, func(limit int) result { return explore(r, limit) }}
}

func gateRuns() []run {
	return []run{
		gateRun("safe", false, "a run of three and a rival: one owner, and rising fencing tokens", gateRules{}),
		gateRun("no-top-up", true, "FOLLOW leaves the expiry as it is", gateRules{noTopUp: true}),
		gateRun("no-vote", true, "FOLLOW is granted during the restart delay", gateRules{noVote: true}),
		gateRun("takes-mark", true, "FOLLOW accepts a revocation mark", gateRules{takesMark: true}),
		gateRun("takes-earlier", true, "FOLLOW accepts the token of any earlier holder of the run", gateRules{takesEarlier: true}),
		gateRun("longer-ttl", true, "a follower has a longer TTL than its holder's renewal", gateRules{longerTTL: true}),
		gateRun("early", true, "FOLLOW is sent before the holder's fencing token is settled", gateRules{early: true}),
		gateRun("kept-in-delay", true, "the gate opens after a lock delay", gateRules{keptInDelay: true}),
		gateRun("kept-in-reserve", true, "the gate opens after ReserveFence", gateRules{keptInReserve: true}),
		gateRun("plain-at-once", true, "a pass is repeated as a plain release", gateRules{plainAtOnce: true}),
		gateRun("plain-in-delay", true, "a pass is repeated as a plain release in the follower's lock delay", gateRules{plainInDelay: true}),

		gateRun("tidy", false, "a run of three and a rival: no key is left behind", gateRules{leftovers: true}),
		gateRun("only-granted", true, "a follower's release skips a node that has granted it nothing", gateRules{leftovers: true, onlyGranted: true}),
		gateRun("unordered", true, "a follower's release is complete before its holder's", gateRules{leftovers: true, unordered: true}),
	}
}
