package mutants

const (
	refusesBestEffort = "TestAGuardedKeyspaceRefusesBestEffort/"
	gotIn             = "best effort has got into a guarded keyspace"
	unguarded         = "internal/voters/settings_unguarded.go"
)

// bestEffortMutants mix clients with and without a restart guard, or let a command shut the latter
// out.
var bestEffortMutants = []mutant{
	{"best effort: any nonce yields",
		lua("state", "[1] == GUARD_TENTATIVE", "[1]"),
		check{locktest, refusesBestEffort + "a service waits", gotIn}},
	{"best effort: a vote yields",
		lua("state", "string.find(marker, NEW_PATTERN) and ", ""),
		check{locktest, refusesBestEffort + "an earlier release has ended a command's wait", gotIn}},
	{"best effort: a command forgets the guard that it has seen",
		one(unguarded, "return author.guard == protocol.GuardOn }", "return false }"),
		check{locktest, refusesBestEffort + "a command waits after a flush", gotIn}},
	{"best effort: a guessed guard does not yield",
		lua("state", "[1] == GUARD_TENTATIVE", "[1] == GUARD_OFF"),
		check{locktest, "TestACommandOnEmptyServersDoesNotShutBestEffortOut", "its clients have WithRestartGuard"}},
	{"best effort: a forgotten option turns the guard on",
		one("options.go", "o.guard, o.assumed = defaultGuard, true", "o.guard = defaultGuard"),
		check{locktest, "TestAForgottenWithBestEffortChangesNothing", "it has changed the servers"}},
	{"best effort: a pool grows a keyspace from one server",
		one(unguarded, "off > 0 && on == 0", "off > 0 && on < 0"),
		check{locktest, "TestAPoolThatGrowsABestEffortKeyspaceIsRefused/without init", "two owners"}},
	{"best effort: a tentative nonce shows a guard",
		one(unguarded, "case protocol.GuardOn:", "case protocol.GuardOn, protocol.GuardTentative:"),
		check{locktest, "TestGrowthIsRefusedIfTheServiceShowsDuringTheRestartDelay", "two owners"}},
	{"best effort: init grows a keyspace from one server",
		one("internal/manage/init.go", "case yieldToBestEffort &&", "case false && yieldToBestEffort &&"),
		check{locktest, "TestInitRefusesToGrowABestEffortKeyspace/new servers", "init has changed the servers"}},
	{"best effort: a session gets the usual timeout",
		one("internal/node/dial/dialer.go", "clientOptions(cfg.Route.Options, cfg.Patience)", "clientOptions(cfg.Route.Options, cfg.Timeout)"),
		check{locktest, "TestALoneNodeMayBeSlowToAnswerAnOperator", "no answer within"}},
	{"best effort: retries grow with the patience",
		one("try.go", "min(r.Timeout, p.nodes.BaseTimeout())", "r.Timeout"),
		check{locktest, "TestOnlyTheWaitForANeededNodesAnswerIsLonger/dead", "the try is slow"}},
	{"best effort: a crowded server gets only the usual lookups",
		one("internal/voters/besteffort.go", "!p.crowded || began >= p.until", "true"),
		check{locktest, "TestBestEffortFollowsAPlannedFailoverInTime", "it has stayed with the old master"}},
	{"best effort: a forgotten hold is released",
		one("internal/lease/acquisition.go", "a.outcome.keysStay || forget", "false"),
		check{locktest, "TestAForgottenHoldStillKeepsWaitersOutUntilItEnds/plain", "a hold has ended early"}},
	{"best effort: a hold is forgotten before it is stored",
		one("internal/lease/hold.go", "a.phase == held && a.proof.hold() == holdStored", "a.phase == held && a.proof.hold() != holdNotBegun"),
		check{locktest, "TestALoneNodesHoldIsForgottenOnlyOnceItIsStored", "minimum hold is not stored"}},
	{"best effort: a quorum forgets its holds",
		one("open.go", "len(nodes) == 1 && o.mode == voters.BestEffort", "o.mode == voters.BestEffort"),
		check{locktest, "TestOtherBestEffortPoolsRestoreTheirHolds", "held by another"}},
	{"best effort: without TIME, no request is late",
		lua("state", "math.max(left, 0)", "math.max(left, 1)"),
		check{scriptDir, "TestWithoutTimeBestEffortHasTheSameRepliesAndEffects", "-1 late"}},
	{"best effort: a guarded pool does without TIME, too",
		lua("state", "micros == 0 and expected == ''", "micros == 0"),
		check{locktest, "TestWithoutTimeInScriptsACallAndCheckNameTheFault/a restart guard", "the call hides"}},
	{"shutdown: locks that outlast it are released",
		one("internal/lease/acquisition.go", "a.proof.remaining(now) > 0 || h.running", "h.running"),
		check{locktest, "TestShutdownLeavesTheLocksThatOutlastItToExpire", "released under running work"}},
}

var simulatedBestEffortMutants = []mutant{
	simulated("best effort: a guessed guard does not yield", "best-effort", "best effort, after event"),
	simulated("best effort: a pool grows a keyspace from one server", "stray-best-effort", "has grown a best-effort keyspace"),
	simulated("mistake: one node makes a keyspace unguarded", "stray-best-effort", "after a stray client on a minority"),
	simulated("shutdown: locks that outlast it are released", "hasty-shutdown", "a rival has got in"),
}
