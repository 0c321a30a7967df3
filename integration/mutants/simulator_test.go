package mutants

import "slices"

const (
	simScenario  = "TestEveryScenarioBreaksNoPromise/"
	simEarlyVote = "a vote before the wait is over"
	simFalse     = "a refusal is false"
	simLateWrite = "a write outlasts its lock"
	simBlocks    = "a resource stays taken for too long"
	simOrder     = "served before one that came earlier"
	simUnvouched = "a majority does not vouch"
)

// simulatorMutants show that the simulator's checks can fail. It knows the promises, not the rules
// that keep them. Each killer is a scripted scenario: what a random schedule does depends on the
// interleaving.
var simulatorMutants = []mutant{
	simulated("resize: a cut without an answer is forgotten", "resized-lease", "nodes keep it for so long"),
	simulated("resize: a cut is applied twice", "resized-lease", "nodes keep it for so long"),
	{"renewal confirms without extending",
		lua("renew", "offered or redis.pcall('PEXPIRE', KEYS[i], ttl)", "offered"),
		check{"integration/sim", simScenario + "long-work", "keys end before their owner"}},
	simulated("a stamp counts for any nonce", "bad-stamp", simEarlyVote),
	simulated("a repeated request writes the same nonce", "replayed-nonce", simEarlyVote),
	simulated("one node's clock is enough for a stamp", "wrong-wall-clock", simEarlyVote),
	simulated("a stamp allows for no skew", "clocks-corrected", simEarlyVote),
	simulated("a node bridges by the lock's time left", "stale-confirmation", simUnvouched),
	simulated("a node bridges to the end of its confirmation", "stale-confirmation", simUnvouched),
	simulated("a node bridges after a denial", "stale-confirmation", simUnvouched),
	simulated("a new master that lacked replicas bridges no lock", "late-replicas", "loss without a cause"),
	simulated("an only node is renewed no sooner than others", "ordinary-failover", "loss without a cause"),
	simulated("a maximum hold counts from the request", "max-hold-in-stall", "work is cut short"),
	simulated("a wait goes on after a step of the node's clock", "step-in-wait", simEarlyVote),
	simulated("a server's confirmation under its old name still counts", "moving-name", simUnvouched),
	simulated("long: a lease is trusted for its whole term", "moving-name", simUnvouched),
	simulated("long: a handoff keeps the expiry", "long-lease-ends-early", "refused without a cause"),
	simulated("once: the job begins before its hold is stored", "min-hold", "keys end before their owner"),
	simulated("grace: the watchdog does not wake for it", "long-work", "no time to stop"),
	simulated("work: the caller's ctx cuts work that runs to completion", "long-work", "work is cut short"),
	simulated("grace: the caller's end reaches the work at once", "short-work-at-hang-up", "work is cut short"),
	{"grace: the caller's end reaches the work too late",
		one("grace.go", "time.After(grace)", "time.After(2 * grace)"),
		check{"integration/sim", simScenario + "write-at-hang-up", "work does not learn of its caller's end"}},
	simulated("interrupted: the lock is released at once", "write-times-out", simLateWrite),
	simulated("interrupted: WithMaxHold releases at once", "write-at-max-hold", simLateWrite),
	{"interrupted: the lock stays for a TTL",
		one("internal/lease/interrupted.go", "a.keepForWrite(a.env.Clock.Now(), delay)", "a.keepForWrite(a.env.Clock.Now(), a.proof.TTL)"),
		check{"integration/sim", simScenario + "write-times-out", simBlocks}},
	{"interrupted: finished work keeps its lock, too",
		one("internal/lease/interrupted.go", "h.running--", "h.running, delay = h.running-1, a.WriteGrace"),
		check{"integration/sim", simScenario + "short-work-at-hang-up", simBlocks}},
	simulatedDelay("is always the grace", "delayPerWork*min(ran, grace)", "max(ran, grace)", simBlocks),
	simulatedDelay("is half as long", "delayPerWork*min(", "delayPerWork/2*min(", simLateWrite),
	simulatedDelay("has no lower limit", "least = grace / leastOfGrace;", "least = 0;", simLateWrite),
	simulatedDelay("has a lower limit after any text", "run.hadCaller && l.ctx.Err() != nil", "true", simBlocks),
	simulatedDelay("ignores the caller's end", " && l.ctx.Err() != nil", " && false", simLateWrite),
	simulatedDelay("ignores WithGrace", "a.HasWithGrace", "false", simLateWrite),
	simulatedDelay("follows a dial", " || reason.IsDial(e)", "", simBlocks),
	simulatedDelay("ignores NoPendingWrite", "case reason.Settled, *QuorumError:", "case *QuorumError:", simBlocks),
	{"simulated order: no call is late",
		one("wait.go", "ok && !w.Fair &&", "ok && false &&"),
		check{"integration/sim", simScenario + "late-calls", "a late call is served before one that has time"}},
	{"simulated order: a fair call is late",
		one("wait.go", "ok && !w.Fair &&", "ok &&"),
		check{"integration/sim", simScenario + "late-calls", simOrder}},
	{"simulated order: a call is late too soon",
		one("internal/waiting/late.go", "/lateShare, longestLate", "/3, longestLate"),
		check{"integration/sim", simScenario + "late-calls", simOrder}},
	// In virtual time no goroutine wakes late, so the second edit lets the call see its answers.
	{"simulated order: a call asks after its ctx has ended",
		slices.Concat(one("wait.go", "p.nodes.IsReady() && w.ctx.Err() == nil", "p.nodes.IsReady()"),
			one("redlock.go", "p.decide(attemptCtx, r,", "p.decide(context.WithoutCancel(attemptCtx), r,")),
		check{"integration/sim", simScenario + "all-hang-up", "a lock for a call whose ctx had ended"}},
	{"simulated end: Close waits for no handle",
		one("close.go", "p.life.InUse.Await(forHandles.Done())", "_ = forHandles"),
		check{"integration/sim", simScenario + "unlock-after-close", "refused without a cause"}},
	{"simulated end: Shutdown waits for no work of a lost lock",
		slices.Concat(one("work.go", "if err != nil {\n\t\tl.pool.life.InUse.Done()", "{\n\t\tl.pool.life.InUse.Done()"),
			one("work.go", "defer l.pool.life.InUse.Done()", "")),
		check{"integration/sim", simScenario + "shutdown-after-loss", "Shutdown returns nil under running work"}},
	{"Close releases a lock from Lock",
		one("internal/lease/acquisition.go", "a.proof.remaining(now) > 0 || h.running", "h.running"),
		check{"integration/sim", simScenario + "close-under-lock", "keys end before their owner"}},
	simulated("Close leaves a whole lease", "close-under-lock", "left behind"),
	simulated("a loss looks like a shutdown", "write-at-max-hold", "the work's error is wrong"),
	simulated("work: a call gives up without an attempt", "short-wait", "WithMaxWait is not kept"),
	simulated("abandoned: our own key is a holder", "late-acquire", simFalse),
	simulated("abandoned: the keys of several attempts are a holder", "split-leftovers", "nobody reports a failure"),
	simulated("abandoned: an offer to our own waiter that has left is a holder", "waiter-leaves-in-stall", simFalse),
	simulated("a small step back costs the vote", "clock-set-back-beside-dead", "refused without a cause"),
	simulated("roster: a contender claims a seat that it cannot get", "forgotten-job", "refused without a cause"),
	simulated("tick: not subtracted from the validity", "ticking-lease", "keys end before their owner"),
	simulated("tick: taken for a jump", "ticking-clock", "refused without a cause"),
	simulated("roster: there is no fallback", "restart-beside-dead", "a healthy majority does not serve"),
}

// simulatedDelay returns a mutant that changes the length of the lock delay.
func simulatedDelay(what, old, new, rule string) mutant {
	return mutant{"simulated lock delay: it " + what, one("lockdelay.go", old, new), check{"integration/sim", simScenario + "short-failures", rule}}
}

// simulated returns another mutant's edits, with a scenario of the simulator as their killer.
func simulated(name, scenario, rule string) mutant {
	i := slices.IndexFunc(quick, func(m mutant) bool { return m.name == name })
	if i < 0 {
		panic("no mutant is named " + name)
	}
	return mutant{"simulated: " + name, quick[i].edits, check{"integration/sim", simScenario + scenario, rule}}
}
