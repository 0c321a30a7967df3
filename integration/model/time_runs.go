package main

// timedBase returns the protocol with three nodes that never restart.
func timedBase() timedRules {
	return timedRules{nodes: 3, ttl: 3, timeout: 1, latest: 2, guard: 3}
}

// timedRun returns a run with changed rules, and with the expected verdict.
func timedRun(name string, convicted bool, says string, change func(*timedRules)) run {
	r := timedBase()
	change(&r)
	return run{name: "time/" + name, says: says, convicted: convicted,
		do: func(limit int) result { return explore(r, limit) }}
}

// shortest makes the model small, for questions that two ticks can answer.
func (r *timedRules) shortest() { r.ttl, r.guard, r.latest = 2, 2, 1 }

// singleRun returns a run of a single node that restarts or fails over without end.
func singleRun(name string, convicted bool, says string, change func(*timedRules)) run {
	return timedRun("alone/"+name, convicted, says, func(r *timedRules) {
		r.nodes, r.losses, r.keeps, r.failover, r.spare = 1, endless, true, 1, 1
		change(r)
	})
}

// keepsRun returns a run of several nodes, in which renewals also count on nodes without a vote.
func keepsRun(name string, convicted bool, says string, change func(*timedRules)) run {
	return timedRun("keeps/"+name, convicted, says, func(r *timedRules) {
		r.losses, r.keeps, r.failover, r.spare = 1, true, 1, 2
		change(r)
	})
}

// offerRun returns a run in which releases offer the key to a client that waits.
func offerRun(name string, convicted bool, says string, change func(*timedRules)) run {
	return timedRun("offers/"+name, convicted, says, func(r *timedRules) {
		r.offers = true
		change(r)
	})
}

// undoRun returns a run of the undo's model, with changed rules and the expected verdict.
func undoRun(name string, convicted bool, says string, change func(*timedUndo)) run {
	r := timedUndo{ttl: 3, latest: 2}
	change(&r)
	return run{name: "time/undo/" + name, says: says, convicted: convicted,
		do: func(limit int) result { return explore(r, limit) }}
}

func timeRuns() []run {
	return []run{
		timedRun("safe", false, "the protocol, no losses", func(*timedRules) {}),
		timedRun("safe/restarts", false, "nodes restart empty without end",
			func(r *timedRules) { r.losses = endless }),
		timedRun("safe/shortest", false, "a TTL of 2 ticks, losses without end",
			func(r *timedRules) { r.shortest(); r.losses = endless }),
		timedRun("safe/one-restart", false, "one restart", func(r *timedRules) { r.losses = 1 }),
		timedRun("safe/ttl5", false, "a TTL of 5 ticks", func(r *timedRules) { r.ttl, r.guard = 5, 5 }),
		timedRun("safe/ttl4-restart", false, "a TTL of 4 ticks, one restart",
			func(r *timedRules) { r.ttl, r.guard, r.losses = 4, 4, 1 }),
		timedRun("safe/drift", false, "keys may end a tick early, validity is shorter by a tick; one restart",
			func(r *timedRules) { r.ttl, r.guard, r.drift, r.losses = 4, 4, 1, 1 }),
		timedRun("safe/unseen", false, "a key vanishes unseen in each TTL: a lock on all nodes survives",
			func(r *timedRules) { r.unseen = true }),
		timedRun("safe/5nodes", false, "five nodes", func(r *timedRules) { r.nodes = 5 }),
		timedRun("safe/failover", false, "one of three nodes fails over, and its old master goes on for F",
			func(r *timedRules) { r.shortest(); r.failover, r.losses = 1, 1 }),
		timedRun("safe/failovers", false, "nodes fail over without end",
			func(r *timedRules) { r.shortest(); r.failover, r.losses = 1, endless }),
		timedRun("spare/node-timeout", false, "a vote later than the node timeout may decide: the deadline guards",
			func(r *timedRules) { r.noNodeTimeout, r.latest = true, 3 }),
		timedRun("spare/refill-votes", false, "a refill on a steady node may vote: who voted there has run out",
			func(r *timedRules) { r.refillVotes, r.losses = true, endless }),
		timedRun("spare/refill-votes-unseen", false, "the same where keys vanish unseen",
			func(r *timedRules) { r.refillVotes, r.unseen = true, true }),
		timedRun("spare/unsteady-writes", false, "an acquire may write on an unsteady node, without a vote",
			func(r *timedRules) { r.unsteadyWrites, r.losses = true, endless }),

		timedRun("no-elapsed-check", true, "the clock is not read after the last reply",
			func(r *timedRules) { r.noElapsedCheck = true }),
		timedRun("from-reply", true, "validity counts from the reply", func(r *timedRules) { r.fromReply = true }),
		timedRun("late-count", true, "a renewal counted after the deadline moves it",
			func(r *timedRules) { r.lateCount = true }),
		timedRun("fewer-renew", true, "the deadline follows one node of three",
			func(r *timedRules) { r.fewerRenew = true }),
		timedRun("no-drift", true, "keys may end a tick early, validity is not shortened",
			func(r *timedRules) { r.drift, r.ignoresDrift = 1, true }),
		timedRun("no-guard", true, "a node that forgot votes at once",
			func(r *timedRules) { r.guard, r.losses = 0, 1 }),
		timedRun("unsteady-acquires", true, "a node in its guard votes in acquires",
			func(r *timedRules) { r.unsteadyAcquires, r.losses = true, 1 }),
		timedRun("short-guard", true, "the guard is a tick shorter than the TTL",
			func(r *timedRules) { r.guard, r.losses = 2, 1 }),
		timedRun("no-failover", true, "a node that failed over has no vote for the guard alone, without F",
			func(r *timedRules) { r.shortest(); r.noFailover, r.failover, r.losses = true, 1, 1 }),
		timedRun("bare-quorum", true, "a lock without margin does not survive a key that vanishes unseen",
			func(r *timedRules) { r.unseen, r.trustsBareQuorum = true, true }),
		timedRun("old-margin", true, "a margin is believed to last, but what it counts runs out node by node",
			func(r *timedRules) { r.unseen, r.trustsOldMargin = true, true }),

		singleRun("safe", false, "N = 1: renewals count without a vote, if more than F is left of the lock",
			func(*timedRules) {}),
		singleRun("long-failover", false, "the same, where F is longer than the TTL", func(r *timedRules) {
			r.shortest()
			r.failover, r.spare = 3, 3
		}),
		singleRun("restarts", false, "the same without replicas: F is 0",
			func(r *timedRules) { r.failover, r.spare = 0, 0 }),
		singleRun("little-left", true, "the same, however little is left", func(r *timedRules) { r.spare = 0 }),
		keepsRun("safe", false, "N = 3: the same, if more than F and a node timeout is left",
			func(*timedRules) {}),
		keepsRun("restarts", false, "the same without replicas, and two restarts",
			func(r *timedRules) { r.failover, r.spare, r.losses = 0, 1, 2 }),
		keepsRun("no-timeout", true, "the same, if more than F is left", func(r *timedRules) { r.midway, r.losses, r.spare = true, 0, 1 }),
		keepsRun("little-left", true, "the same without replicas, however little is left",
			func(r *timedRules) { r.shortest(); r.failover, r.spare = 0, 0 }),

		offerRun("safe", false, "a release offers a missing key, and an acquire may take the offer", func(*timedRules) {}),
		offerRun("failover", false, "the same, where one of three nodes fails over",
			func(r *timedRules) { r.shortest(); r.failover, r.losses = 1, 1 }),
		offerRun("over-token", true, "a release does not look whose key it offers, or looks by an earlier command",
			func(r *timedRules) { r.offersTokens = true }),
		offerRun("takes-token", true, "an acquire does not look whether it takes an offer or another's key",
			func(r *timedRules) { r.takesTokens = true }),
		offerRun("counted", true, "an offer is counted as a grant", func(r *timedRules) { r.countsOffers = true }),

		undoRun("safe", false, "a node crossed off the undo list is free of the token for good", func(*timedUndo) {}),
		undoRun("no-latest", true, "requests create keys at any age", func(r *timedUndo) { r.noLatest = true }),
		undoRun("one-release", true, "one confirmed release is enough, on any connection",
			func(r *timedUndo) { r.oneRelease = true }),
		undoRun("by-reply", true, "a release sent before the latest second, confirmed after it, is enough",
			func(r *timedUndo) { r.byReply = true }),
		undoRun("still-renews", true, "a renewal is sent for a dead handle",
			func(r *timedUndo) { r.stillRenews = true }),
		undoRun("gives-up-early", true, "an entry is dropped with the latest second",
			func(r *timedUndo) { r.giveUpEarly = true }),
		undoRun("prolongs-late", true, "renewals prolong at any age, entries are dropped a TTL after the latest second",
			func(r *timedUndo) { r.prolongs = true }),
	}
}
