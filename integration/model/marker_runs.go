package main

// markerBase returns a replicated group with two clients, and with every fault that the marker
// shows.
func markerBase() markerRules {
	return markerRules{clients: 2, guard: 1, failover: 1, writes: 1,
		restarts: true, copies: true, promotions: true, flushes: true, marks: true, inits: true}
}

// markerFlushed returns one server without replicas that may be flushed.
func markerFlushed() markerRules {
	return markerRules{clients: 2, guard: 2, writes: 2, flushes: true}
}

// markerFrozen returns a replicated group whose old master may wake at any time.
func markerFrozen() markerRules {
	return markerRules{clients: 2, guard: 1, failover: 1, writes: 1, copies: true, promotions: true, freezes: true}
}

// markerRun returns a run with changed rules, and with the expected verdict.
func markerRun(name string, convicted bool, says string, r markerRules, change func(*markerRules)) run {
	change(&r)
	return run{name: "marker/" + name, says: says, convicted: convicted,
		do: func(limit int) result { return explore(r, limit) }}
}

func markerRuns() []run {
	base, flushed, frozen := markerBase(), markerFlushed(), markerFrozen()
	return []run{
		markerRun("safe", false, "first use, restarts, failovers, old data, FLUSHALL, clock steps, redlock init", base,
			func(*markerRules) {}),
		markerRun("safe/late-writes", false, "the same, with two writes on their way at once", base,
			func(r *markerRules) { r.writes = 2 }),
		markerRun("safe/long-guard", false, "a guard of 3 ticks", base, func(r *markerRules) { r.guard = 3 }),
		markerRun("safe/long-failover", false, "F is longer than the guard", base,
			func(r *markerRules) { r.failover = 3 }),
		markerRun("safe/flushed", false, "FLUSHALL only, two writes, and redlock init", flushed,
			func(r *markerRules) { r.inits = true }),
		markerRun("safe/frozen", false, "an old master wakes at any time; it counts for F after an acknowledged probe", frozen,
			func(*markerRules) {}),

		markerRun("frozen/trusts-lag", true, "no probes: the lag in INFO is believed", frozen,
			func(r *markerRules) { r.trustsLag = true }),
		markerRun("frozen/probes-once", true, "one probe for each connection, which outlives a freeze", frozen,
			func(r *markerRules) { r.probesOnce = true }),
		markerRun("frozen/from-ack", true, "F is counted from the acknowledgement, which waited in a socket", frozen,
			func(r *markerRules) { r.probeFromAck = true }),
		markerRun("first-use-at-once", true, "a node without a marker votes at once", base,
			func(r *markerRules) { r.firstUse = true }),
		markerRun("no-failover", true, "the nonce is watched for the guard alone, without F", base,
			func(r *markerRules) { r.noFailover, r.failover = true, 2 }),
		markerRun("seen-failover", true, "F is added only where the run began with a promotion; a restart hides it", base,
			func(r *markerRules) { r.seenFailover = true }),
		markerRun("heals-early", true, "guard + F is watched for a tick less", base,
			func(r *markerRules) { r.healsEarly, r.failover = true, 2 }),
		markerRun("watch-from-send", true, "the watch begins with the sending of the nonce", flushed,
			func(r *markerRules) { r.watchFromSend = true }),
		markerRun("guard-per-client", true, "each client counts guard + F from its connecting", flushed,
			func(r *markerRules) { r.guardPerClient = true }),
		markerRun("wall-clock", true, "the marker holds a time by the server's clock, which is set forward", base,
			func(r *markerRules) { r.wallClock = true }),
		markerRun("process-is-run", true, "run_id alone is the run; the process is demoted and promoted again", base,
			func(r *markerRules) { r.processIsRun = true }),
		markerRun("stale-run", true, "the run is not read again; the connection outlives a demotion", base,
			func(r *markerRules) { r.staleRun = true }),
		markerRun("same-nonce", true, "nonces repeat", flushed, func(r *markerRules) { r.sameNonce = true }),
		markerRun("overwrites", true, "writes do not compare", flushed, func(r *markerRules) { r.overwrites = true }),
		markerRun("resends", true, "a write is sent again as it was", flushed,
			func(r *markerRules) { r.resends = true }),
		markerRun("init/by-keys", true, "redlock init where no key is found, but a lock is held", base,
			func(r *markerRules) { r.initByKeys = true }),
		markerRun("init/early", true, "redlock init while an old master still gives out locks", base,
			func(r *markerRules) { r.initEarly = true }),
		markerRun("init/from-any", true, "redlock init replaces a missing marker, and its write is late", flushed,
			func(r *markerRules) { r.inits, r.initFromAny = true, true }),

		markerRun("limit/rollback", true, "old data in the same run, with its own marker", flushed,
			func(r *markerRules) { r.copies, r.rollbacks = true, true }),
		markerRun("limit/old-master", true, "no min-replicas-to-write: an old master goes on for longer than F", base,
			func(r *markerRules) { r.outlives = true }),
	}
}
