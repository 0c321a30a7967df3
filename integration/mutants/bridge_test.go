package mutants

const ownConfirmation = "TestAWaitingNodeCountsOnlyByItsOwnConfirmation/"

// bridgeMutants edit the rules that keep locks through restarts, and fences through a move.
var bridgeMutants = []mutant{
	{"a waiting node bridges no lock",
		one("bridge.go", "lapse == voters.Waiting &&", "false &&"),
		check{locktest, "TestUnpacedRestartsLoseNoLock/all at once", "p.Stats().Lost"}},
	{"a node that could bridge gets no early renewal",
		one("bridge.go", "if due {", "if due && false {"),
		check{locktest, "TestUnpacedRestartsLoseNoLock/back to back", "l.Margin()"}},
	{"a renewal under way cancels the one for a bridge",
		one("watchdog.go", "min(r.acq.watch.renewAt, next)", "next"),
		check{locktest, "TestANodeThatReturnsDuringARenewalGetsAnotherOne", "owners(ps"}},
	{"a node bridges by the lock's time left",
		one("bridge.go", "remaining(a.validity, g.confirmedAt, now)", "a.remaining(now)"),
		check{locktest, ownConfirmation + "less than F left", "row.want"}},
	{"a node bridges to the end of its confirmation",
		one("bridge.go", "q.voters.Drift.Stretch(q.voters.Failover)", "0"),
		check{locktest, ownConfirmation + "less than F left", "row.want"}},
	{"a node bridges after a denial",
		one("bridge.go", "g.keys == keysConfirmed", "g.everHeld"),
		check{locktest, ownConfirmation + "denied", "row.want"}},
	{"a node bridges after a refill",
		one("bridge.go", "g.keys == keysConfirmed", "g.holds()"),
		check{locktest, ownConfirmation + "refilled", "row.want"}},
	{"a node bridges after a refusal without a vote",
		one("node.go", "keysUnproven, mayBeWritten || g.everHeld\n", "g.keys, mayBeWritten || g.everHeld\n"),
		check{locktest, ownConfirmation + "refused while waiting", "row.want"}},
	{"a node bridges while it is out for its clock",
		one("bridge.go", "lapse == voters.Waiting &&", ""),
		check{locktest, ownConfirmation + "out for its clock", "row.want"}},
	{"a flush that a renewal finds first is not bridged",
		one("bridge.go", "lapse == voters.Unexplained:", "false:"),
		check{locktest, "TestEveryKindOfLockOutlastsTheWaitOfAllNodes/majority/flushed", "requireHeld"}},
	{"nodes that bridge outvote a revocation",
		one("loss.go", "t.lacking += r.bridged", ""),
		check{locktest, "TestOneMarkThatSurvivesARestartRevokesTheLock", "l.Valid()"}},

	{"a reserved fence is not stored",
		one("reserve.go", "fence.Text(f)", "r.Fence"),
		check{locktest, "TestLaterOwnersGetFencesAboveAReservedOne/writer", "require.Greater"}},
}
