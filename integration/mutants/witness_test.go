package mutants

const (
	resyncs  = "internal/protocol/marker_resyncs.go"
	failback = "internal/voters/failback.go"
	ownClock = "internal/voters/clock_own.go"

	resumedVM    = "TestAResumedVMPausesForSecondsOnlyIfThreeClocksAgreeAndNoneObjects"
	strayingName = "TestANameThatStraysCostsItsServerNoWait/"
)

// The edits that the simulator must notice as well.
var (
	returnUnseen    = one(failback, "|| overlaps) &&", "|| overlaps) && false &&")
	resyncsIgnored  = one(replicaProbes, "|| !brief &&", "|| false && !brief &&")
	copiesAreDenied = one("internal/voters/serverinfo/replicas.go", "cmp.Or(f.deniedSyncs, f.fullSyncs)", "cmp.Or(f.fullSyncs, f.deniedSyncs)")
	countersLeap    = one("internal/voters/counters.go", "if highest <= micros+uint64(cfg.Guard.Microseconds()) {", "if highest += 3600e6; highest-3600e6 <= micros+uint64(cfg.Guard.Microseconds()/2) {")
	resumedVMWaits  = one(ownClock, "return f.briefUntil", "return f.fullUntil")
	runsNotCompared = one("internal/voters/clock_baselines.go", "j.excess > b.runTolerance", "false")
)

// witnessMutants edit the rules for masters that return, and for pauses of our own clock.
var witnessMutants = []mutant{
	{"fail-back: a successor is forgotten", returnUnseen, secondOwner("TestAMasterThatReturnsWaitsIfThePoolSawItsSuccessorVote")},
	{"fail-back: denied resyncs are ignored", resyncsIgnored, secondOwner("TestAMasterThatReturnsWaitsIfAllItsReplicasHaveResynced")},
	{"fail-back: a backup is a denied resync", copiesAreDenied, needlessWait("TestCopiesOfTheDataCostNoWait")},
	{"fail-back: a denial whose copy is accounted for counts again",
		one(resyncs, "min(r.Full-full, r.Denied-denied)", "r.Denied - denied"),
		needlessWait("TestDenialsWhoseCopiesAreAccountedForCostNoWait")},
	{"fail-back: a backup is not stored",
		one(resyncs, "text(r.Full)", "text(r.Denied)"),
		check{locktest, "TestAPoolKeepsTheCountOfFullCopiesCurrent", "the count lags behind"}},
	{"fail-back: a reset of the statistics hides denials",
		one(resyncs, "full, denied = 0, 0", "full = 0"),
		check{"internal/protocol", "TestOnlyNewDenialsAreUnaccountedFor", "a reset, then as many denials"}},
	{"fail-back: resyncs add up",
		one("internal/voters/failover_replicas_steps.go", "return c.Exchange(store)", "return store != nil"),
		needlessWait("TestReplicasThatResyncInTurnCostNoWait")},
	{"fail-back: only a known master can return", one(failback, "overlaps := len(fd.histories) == 1", "overlaps := false"),
		check{locktest, "TestAMasterThatReturnsWaitsIfThePoolKnowsOnlyItsSuccessor", "two owners"}},
	{"fail-back: an unbroken lease proves nothing",
		one(replicaProbes, "brief := unbroken ||", "brief :="),
		check{"internal/voters", "TestAMasterCountsWhileItsReplicaAcknowledges", "resynchronised within the term"}},
	{"fail-back: the lease of another pool proves nothing",
		one(replicaProbes, "away < p.cfg.replicaTerm()", "false"),
		needlessWait("TestOrdinaryEventsOfTheOnlyReplicaCostNoVote")},
	{"fail-back: the lease of another pool never ends",
		one(replicaProbes, " && away < p.cfg.replicaTerm()", ""),
		secondOwner("TestAMasterThatReturnsWaitsIfAllItsReplicasHaveResynced")},
	{"fail-back: a time from the future counts",
		one(replicaProbes, "0 <= away && ", ""),
		check{locktest, "TestATimeFromTheFutureHidesNoFailBack", "a fail-back is missed"}},
	{"fail-back: a server without a vote is a successor",
		one(failback, "if tookOver {", "if tookOver || true {"),
		needlessWait("TestANameThatStraysToAnEmptyServerCostsTheOnlyNodeNoWait")},
	{"fail-back: a server that votes at once is a successor",
		one(failback, "now.Add(-fd.cfg.Guard)", "now"),
		needlessWait(strayingName + "to an unknown voter")},
	{"fail-back: another node's server is a successor",
		one(failback, "j != i &&", "false &&"),
		needlessWait(strayingName + "to a voter, for long")},
	{"counters leap by an hour", countersLeap, check{locktest, "TestFencesRiseOverAFailoverToASlowClockAndALossOfData", "a fence falls"}},

	{"paused VM: it always costs the whole wait", resumedVMWaits, check{locktest, resumedVM, "the length of the pause"}},
	{"paused VM: one clock is enough",
		one(ownClock, ">= enoughClocks", ">= 1"),
		check{locktest, resumedVM, "the length of the pause"}},
	{"paused VM: a clock that objects is ignored",
		one(ownClock, " && !f.disputed", ""),
		check{locktest, resumedVM, "the length of the pause"}},
	{"paused VM: a wrong rate passes for one",
		one(ownClock, "f.streak >= rateStreak", "false"),
		check{locktest, "TestOurOwnWrongRateCostsTheWholeWait", "a wrong rate passes"}},
	{"paused VM: the correction shortens a node's wait",
		one(ownClock, "judge.ownFault.fullUntil", "judge.ownFault.briefUntil"),
		check{locktest, "TestAStepOfAllClocksShortensNoWait", "it votes early"}},
	{"paused VM: restarts hide it", runsNotCompared, secondOwner("TestAPauseDuringWhichAllServersRestartEndsOurLocks")},
	{"paused VM: a new run's clock is blamed",
		one(clockJudge, "if check.jump.acrossRuns {", "if false {"),
		check{locktest, "TestANewRunWithAnotherClockIsNotBlamedForAStep", "a clock is blamed"}},
}

func needlessWait(test string) check { return check{locktest, test, "a needless wait"} }

var simulatedWitnessMutants = []mutant{
	{"simulated: fail-back: a successor is forgotten", returnUnseen, simulatedOwner("fail-back-seen")},
	{"simulated: fail-back: denied resyncs are ignored", resyncsIgnored, simulatedOwner("fail-back-unseen")},
	{"simulated: fail-back: a backup is a denied resync", copiesAreDenied,
		check{"integration/sim", simScenario + "backups", "a short-lived client"}},
	{"simulated: counters leap by an hour", countersLeap, check{"integration/sim", simScenario + "slow-successor", "fence"}},
	{"simulated: paused VM: it always costs the whole wait", resumedVMWaits, check{"integration/sim", simScenario + "resumed", "after a pause"}},
	{"simulated: paused VM: restarts hide it", runsNotCompared, simulatedOwner("restart-in-pause")},
}
