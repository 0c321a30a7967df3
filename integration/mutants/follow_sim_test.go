package mutants

const (
	simFreed     = "keys are freed under a follower"
	simUncovered = "keys end before their owner"
	simLeft      = "left behind"
)

// simulatedFollowerMutants show that the simulator's checks of followers can fail.
var simulatedFollowerMutants = []mutant{
	simulatedFollower("it does not wait for the gate", "dismissed-follower", "two owners",
		one("follow.go", "passed := gate.Leave()", "passed := gate.Leave() || true")),
	simulatedFollower("any token counts as the holder's", "other-key-taken", "two owners",
		lua("follow", "if left ~= TTL_MISSING then", "if left ~= TTL_MISSING and value.err then")),
	simulatedFollower("the holder's key keeps its expiry", "long-run", simUncovered,
		lua("follow", "err = topUp(KEYS[i], ttl)", "err = nil")),
	simulatedFollower("it may have a longer TTL than the holder", "long-run", simUncovered,
		one("internal/lease/follow.go", "s.TTL == t.TTL", "s.TTL >= t.TTL")),
	simulatedFollower("a node without a vote grants its acquire", "restart-at-gate", simUnvouched,
		lua("acquire", "if refusal or not votes then", "if refusal or not votes and op ~= FOLLOW then")),
	simulatedFollower("a pass frees the keys", "long-run", simUncovered,
		one("internal/protocol/queue.go", "digit = '1'", "digit = '0'")),
	simulatedFollower("ReserveFence does not dismiss it", "dismissed-follower", "fence does not rise",
		one("internal/lease/renewal.go", "purpose == ToConfirm || purpose == ToSpread", "purpose == ToSpread")),
	simulatedFollower("a deferred pass is a plain release", "troubled-pass", simFreed,
		one("internal/protocol/queue.go", "a.GivesBack() || a.Passes()", "a.GivesBack()")),
	simulatedFollower("a repeated pass is a plain release", "ends-before-pass", simFreed,
		one("internal/protocol/question.go", " || !q.Next.heir.ended.Load()", "")),
	simulatedFollower("its release skips a node that has only got the pass", "other-key-taken", simLeft,
		one("internal/lease/follow.go", "g.follower.proof.grants[i].everHeld, g.unpassed[i] = true, true", "g.unpassed[i] = true")),
	simulatedFollower("it outlasts the holder's loss", "lost-predecessor", "a follower outlasts the loss of its predecessor",
		one("internal/lease/follow.go", "a.seenLoss == nil || f.seenLoss != nil", "true || f.seenLoss != nil")),
}

func simulatedFollower(name, scenario, rule string, edits []edit) mutant {
	return mutant{"simulated follower: " + name, edits, check{"integration/sim", simScenario + scenario, rule}}
}
