package main

// gateStep takes one step: change makes the next state from a copy of the present one.
type gateStep func(what string, change func(to *gateState))

func (r gateRules) next(s gateState, step func(string, gateState)) {
	var to gateState
	r.faults(&s, func(what string, change func(*gateState)) {
		to = s
		change(&to)
		step(what, to)
	})
	for t := range gateClients {
		take := func(what string, change func(*gateState)) {
			to = s
			if change(&to); to != s {
				step(t.String()+what, to)
			}
		}
		r.decisions(&s, t, take)
		r.requests(&s, t, take)
		r.releases(&s, t, take)
	}
}

// faults are the steps of time, of the node and of an operator.
func (r gateRules) faults(s *gateState, step gateStep) {
	step("a tick", (*gateState).tick)
	restart := func(what string, key gateToken, left int8) {
		step(what, func(to *gateState) { to.key, to.left, to.guard = key, left, r.ttl(gateG) })
	}
	restart("the node restarts empty", gateFree, 0)
	restart("the node restarts with its data", s.key, s.left)
	for t := range gateClients {
		// No client can know of a key that old data brings back, so that is no leftover.
		if s.client[t].phase != gateIdle && !r.leftovers {
			restart("the node restarts with an old key of "+t.String(), t, gateTTL)
		}
	}
	switch {
	case s.key < gateClients:
		step("an operator revokes the key", func(to *gateState) { to.key = gateMark })
	case s.key == gateMark:
		step("the mark is prolonged", func(to *gateState) { to.left = max(to.left, gateTTL) })
	}
}

func (s *gateState) tick() {
	s.guard = max(0, s.guard-1)
	if s.left = max(0, s.left-1); s.left == 0 {
		s.key = gateFree
	}
	for t := range s.client {
		c := &s.client[t]
		if c.vote = max(0, c.vote-1); c.vote == 0 {
			c.above = 0 // only a valid grant can carry a fencing token
		}
	}
}

// decisions are the steps that client t takes by itself, or on the answers of other nodes.
func (r gateRules) decisions(s *gateState, t gateToken, step gateStep) {
	c, follower := s.client[t], t+1
	mayBeFollowed := follower.follows() && s.client[follower].phase == gateIdle
	isFollowed := follower.follows() && s.client[follower].phase == gateWaits
	switch c.phase {
	case gateAsks:
		step(" wins", func(to *gateState) { to.win(t) })
		if mayBeFollowed {
			step(" wins, and is followed", func(to *gateState) {
				to.win(t)
				to.client[follower].phase = gateWaits
			})
		}
		if mayBeFollowed && r.early {
			step(" is followed", func(to *gateState) { to.client[follower].phase = gateWaits })
		}
	case gateOwns:
		if r.leftovers {
			break // a lock delay leaves its keys on purpose
		}
		step(" begins a lock delay", func(to *gateState) {
			c := &to.client[t]
			c.phase, c.delayed, c.vote = gateDelaying, true, min(c.vote, gateDelay)
			if !r.keptInDelay {
				to.dismissFollower(t)
			}
		})
		if s.key == t && s.guard == 0 {
			step(" reserves a higher fencing token", func(to *gateState) { r.reserve(to, t) })
		}
	}
	if isFollowed && (c.phase == gateOwns || c.phase == gateDelaying) {
		step(" unlocks, and opens the gate", func(to *gateState) {
			to.client[t].passed, to.client[follower].phase = true, gateAsks
			to.end(t)
		})
	}
	if c.phase != gateIdle && c.phase != gateEnded {
		step(" ends", func(to *gateState) {
			to.end(t)
			to.dismissFollower(t)
		})
	}
	if r.leftovers && c.phase == gateEnded {
		step("'s last second is over", func(to *gateState) { to.client[t].tooLate = true })
	}
}

// win makes t an owner. The node carries its fencing token if the grant is still valid and the
// counter has reached the token.
func (s *gateState) win(t gateToken) {
	c := &s.client[t]
	c.phase = gateOwns
	if c.vote > 0 && s.reached&t.set() != 0 {
		s.fell = s.carried&^c.above != 0
		s.carried |= t.set()
	}
	c.above = 0
}

// reserve is a ReserveFence that the node confirms.
func (r gateRules) reserve(s *gateState, t gateToken) {
	s.replaceFence(t)
	s.reached, s.carried = s.reached|t.set(), s.carried|t.set()
	if !r.keptInReserve {
		s.dismissFollower(t)
	}
}

// replaceFence gives t a new fencing token, which may be higher than any that the node has granted.
func (s *gateState) replaceFence(t gateToken) {
	s.reached &^= t.set()
	for other := range s.client {
		s.client[other].above &^= t.set()
	}
}

func (s *gateState) end(t gateToken) {
	c := &s.client[t]
	c.phase, c.vote, c.above = gateEnded, 0, 0
	s.reached &^= t.set() &^ s.carried // nobody will ask for the fencing token of a failed attempt
}

func (s *gateState) dismissFollower(t gateToken) {
	if follower := t + 1; follower.follows() && s.client[follower].phase == gateWaits {
		s.end(follower)
	}
}

// requests are the arrivals of t's acquire, its renewals and the HOLD of its lock delay.
func (r gateRules) requests(s *gateState, t gateToken, step gateStep) {
	c := s.client[t]
	if c.phase == gateIdle || c.tooLate {
		return
	}
	if r.grants(s, t) {
		step("'s acquire is granted, and the answer is lost", func(to *gateState) { r.grant(to, t) })
		if !r.leftovers && (c.phase == gateWaits || c.phase == gateAsks) {
			step("'s acquire is granted with its fencing token", func(to *gateState) { r.count(to, t, true) })
			step("'s acquire is granted with a lower token", func(to *gateState) { r.count(to, t, false) })
		}
	}
	if c.phase == gateWaits || s.key != t && s.key != gateFree {
		return
	}
	// The answer counts if the key was there, or by bridging during the restart delay.
	confirms := !r.leftovers && (s.guard == 0 && s.key == t || s.guard > 0 && c.vote > 0)
	renew := func(what string, ttl int8, counts bool) {
		step(what+" arrives", func(to *gateState) { r.set(to, t, ttl) })
		if confirms && counts {
			step(what+" is confirmed", func(to *gateState) {
				r.set(to, t, ttl)
				to.client[t].vote = ttl
			})
		}
	}
	renew("'s renewal", r.ttl(t), c.phase == gateOwns)
	if c.delayed {
		renew("'s HOLD", gateDelay, c.phase == gateDelaying)
	}
	if c.phase == gateAsks && c.vote > 0 && s.key == t && s.guard == 0 {
		step(" raises the counter", func(to *gateState) {
			r.set(to, t, r.ttl(t))
			to.reached |= t.set()
		})
	}
}

// grants returns whether the node grants t's ACQUIRE or FOLLOW.
func (r gateRules) grants(s *gateState, t gateToken) bool {
	switch {
	case s.guard > 0 && !(r.noVote && t.follows()):
		return false
	case s.key == gateFree || s.key == t:
		return true
	}
	return t.follows() && (s.key == t-1 || r.takesEarlier && s.key < t || r.takesMark && s.key == gateMark)
}

// grant sets a missing key. Any other key keeps its value, and gets at least the TTL.
func (r gateRules) grant(s *gateState, t gateToken) {
	switch {
	case s.key == gateFree || s.key == t:
		r.set(s, t, max(s.left, r.ttl(t)))
	case !r.noTopUp:
		s.left = max(s.left, r.ttl(t))
	}
}

// count is a grant whose answer t counts. If the answer is not exactly the fencing token on which
// t settles, the counter has yet to be raised.
func (r gateRules) count(s *gateState, t gateToken, exact bool) {
	r.grant(s, t)
	s.replaceFence(t)
	s.client[t].vote, s.client[t].above = r.ttl(t), s.reached
	if exact {
		s.reached |= t.set()
	}
}

// set gives the key to t by one of t's own requests.
func (r gateRules) set(s *gateState, t gateToken, ttl int8) {
	s.key, s.left = t, ttl
	s.client[t].wrote = r.onlyGranted
}

// releases are the arrivals of t's release and of its repetitions.
func (r gateRules) releases(s *gateState, t gateToken, step gateStep) {
	c := s.client[t]
	if c.phase != gateEnded {
		return
	}
	pass := func(to *gateState) {
		if to.key == t {
			to.key = t + 1
		}
	}
	if c.passed {
		step("'s pass arrives", pass)
	}
	what, repeat := "'s pass", pass
	if !c.passed || r.repeatsPlainly(s.client[t+1].phase) {
		what, repeat = "'s plain release", func(to *gateState) {
			if to.key == t {
				to.key, to.left = gateFree, 0
			}
		}
		step(what+" arrives", repeat)
	}

	// A release is repeated until one is answered that nothing can undo. The client's own requests
	// could until their last second. A pass has no last second: it can for as long as the key may
	// have the holder's token.
	mayBePassedTo := t.follows() && s.client[t-1].passed && !s.client[t-1].released
	switch {
	case !c.tooLate || c.released || mayBePassedTo && !r.unordered:
	case r.onlyGranted && t.follows() && !c.wrote:
		step("'s release skips the node", func(to *gateState) { to.client[t].released = true })
	default:
		step(what+" is answered, and is complete", func(to *gateState) {
			repeat(to)
			to.client[t].released = true
		})
	}
}

// repeatsPlainly returns whether a pass is repeated as a plain release, given the follower's phase.
func (r gateRules) repeatsPlainly(follower gatePhase) bool {
	return r.plainAtOnce || r.plainInDelay && follower == gateDelaying || follower == gateEnded
}
