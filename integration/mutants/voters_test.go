package mutants

const (
	voter         = "internal/voters/voter.go"
	delaySteps    = "internal/voters/delay_steps.go"
	bridging      = "internal/voters/bridging.go"
	gate          = "internal/voters/gate.go"
	serving       = "internal/voters/serverinfo/server.go"
	crossCheck    = "internal/voters/clock_crosscheck.go"
	tracker       = "internal/voters/clock_tracker.go"
	clockJudge    = "internal/voters/clock_judge.go"
	permission    = "internal/voters/settings_permission.go"
	masterChecks  = "internal/voters/failover_check.go"
	replicaProbes = "internal/voters/failover_replicas.go"
)

// voterMutants edit the rules for who may vote.
var voterMutants = []mutant{
	// Who may vote.
	{"no guard",
		one(delaySteps, "	case now < over:\n", "	case now < over && false:\n"),
		check{locktest, "TestAnotherRestartBeginsTheGuardAnew", "[]bool{false, true, true, true, true}, grants("}},
	{"F not added to the guard",
		one("internal/voters/config.go", " + min(a.Failover, clock.Forever)", ""),
		check{locktest, "TestPromotedReplicasThatDoNotKnowALockGiveItToNobody/3", "a promoted replica votes after"}},
	{"run_id alone taken for the run",
		one(serving, "NewRun(process, promoted)", "NewRun(process, NoPromotion)"),
		check{locktest, "TestAMasterThatIsPromotedAgainIsANewRun/its clients are cut off, as a Sentinel does", "requireNoQuorum(t, rival"}},
	{"new connection asks for the vote of the run before",
		one(voter, "v.chooseMarker()\n	v.CompareClock(s)", "v.CompareClock(s)"),
		check{locktest, "TestAnAcquireResentToARestartedServerGetsNoVote", "ErrorIs(t, err, ErrNoQuorum)"}},
	{"missing marker taken for a new keyspace",
		one(delaySteps, "case stage == legacy:", "case stage == unmarked: v.writeVote(c, nil); case stage == legacy:"),
		check{locktest, "TestAFlushOfAMajorityIsNotAFirstUse", "ErrorIs(t, err, ErrNoQuorum)"}},
	{"counters not given to a node that lost its own",
		one(delaySteps, "v.writeVote(c, counters)", "v.writeVote(c, nil)"),
		check{locktest, "TestANodeIsHealedWithTheHighestCountersOfAMajority", "any three of the four others"}},
	{"counters that nobody can tell do not advance",
		one("internal/voters/counters.go", "	if highest <= micros+uint64(cfg.Guard.Microseconds()) {", "	if highest <= fence.Max+micros {"),
		check{locktest, "TestFencesRiseWhereOneNodeForgotThemAndAnotherIsAway", "last.Fence()"}},

	// Clients that disagree.
	{"a pool founds beside a dissenting node",
		one(permission, "case other.blocksBootstrap(), other.kind", "case other.kind"),
		check{locktest, "TestAListThatGrewIsRefusedAndWritesNothing", "a refused pool wrote a marker"}},
	{"a pool founds before all nodes have answered",
		one(permission, "if !sc.table.allHeardLocked(i) && (", "if false && ("),
		check{locktest, "TestAStrayClientChangesNothingOnNodesThatRestarted", "a refused pool wrote a marker"}},
	{"init of some nodes speaks for all",
		one(permission, "case other.kind == ownNonce && partly:", "case false && partly:"),
		check{locktest, "TestInitOfSomeNodesDoesNotSpeakForOneThatLostItsData", "two owners"}},
	{"a foreign nonce that vanishes is forgotten",
		one(permission, "max(sc.noFirstVoteUntil, sc.quarantineUntil", "max(0, sc.quarantineUntil"),
		check{locktest, "TestAFounderWaitsAgainWhereAForeignNonceVanishes", "two owners"}},
	{"a foreign nonce is replaced after the shorter wait",
		one(permission, "author.since.Add(sc.longerDelay(author)+grace)", "author.since.Add(sc.cfg.restartDelay+grace)"),
		check{locktest, "TestAbandonedForeignNoncesAreReplacedAfterTheLongerWait", "replaced before the longer wait"}},
	{"another process's quarantine is ignored",
		one("internal/voters/settings_author.go", "author.kind != ownNonce || author.note.Quarantine == 0", "true"),
		check{locktest, "TestNoProcessTakesANewLockWhileAForeignQuorumMayHoldIt", "two owners"}},
	{"fewer nodes than init had are accepted",
		one("internal/voters/settings_author.go", "author.note.Nodes > len(cfg.Nodes)", "false"),
		check{locktest, "TestAPoolWithFewerNodesThanInitHadIsRefused", "a part of the list got a lock"}},
	{"migrated to a shorter guard",
		one("internal/voters/settings_author.go", " && terms.Guard <= cfg.Guard", ""),
		check{locktest, "TestAMigrationThatCannotWorkChangesNothing", "migrated"}},

	// One rule for pools and for Check.
	{"twins are compared by their markers' runs",
		one("internal/voters/duplicates.go", "away {\n\t\t\treturn \"\"\n\t\t}\n\t\treturn t.nodes[j].process", `away { return "" }; return string(t.nodes[j].run)`),
		check{locktest, "TestTwinsWithMarkersOfDifferentRunsHaveNoVote", "one server votes twice"}},
	{"Check ignores the marker where there is no guard",
		one("internal/voters/marker.go", "cfg.Mode() == BestEffort && m.AdmitsUnguarded()", "cfg.Mode() == BestEffort"),
		check{locktest, "TestCheckAgreesWithAPool/healthy/no guard/vote beside vote", "Check disagrees"}},

	// Old masters.
	{"an open connection needs no mandate",
		one(masterChecks, "if v.StaleMaster() != nil {", "if false {"),
		check{locktest, "TestAConnectionThatOutlivesAFreezeGetsNoVote", "an old master votes after F"}},
	{"a replica lease outlasts F",
		one(replicaProbes, "return p.term.Left(p.cfg.replicaTerm(),", "return p.term.Left(2*p.cfg.replicaTerm(),"),
		check{locktest, "TestAnOldMasterThatNeverStopsCountsForFAtMost", "an old master votes after F"}},
	{"a clock reading is forgotten before a replica lease ends",
		one("internal/voters/config.go", "max(cfg.Guard, 2*cfg.replicaTerm())", "cfg.Guard"),
		check{locktest, "TestAPauseOfOurClocksDoesNotProlongAnOldMastersVote", "an old master votes after a pause"}},
	{"a replica lease counts from the acknowledgement",
		one("internal/voters/serverinfo/replicas.go", "append(asked, probe.Began)", "append(asked, probes[len(probes)-1].Began)"),
		check{locktest, "TestAnOldMasterThatNeverStopsCountsForFAtMost", "an old master votes after F"}},
	{"no master needs a replica lease",
		one(replicaProbes, "s.Followed) && s.Fault == nil", "s.Followed) && false"),
		check{locktest, "TestAnOldMasterThatWakesWithoutLagHasNoVote", "two owners"}},
	{"an acknowledgement from before the probe counts",
		one("internal/voters/serverinfo/replicas.go", "each.Offset > probe.Offset", "each.Offset >= probe.Offset"),
		check{"internal/voters/serverinfo", "TestAProbeNeedsAllReplicasButOne", "replicas that acknowledge"}},
	{"one replica of many is enough",
		one("internal/voters/serverinfo/replicas.go", "int(max(1, min(r.Good, r.advised())))", "1"),
		check{"internal/voters/serverinfo", "TestAProbeNeedsAllReplicasButOne", "replicas that acknowledge"}},

	// Clocks.
	{"clock steps of distant nodes are ignored",
		one("internal/voters/clock_baselines.go", "jumped = up.proven() || down.proven()", "jumped = (up.proven() || down.proven()) && s.roundTrip() < 20*time.Millisecond"),
		check{locktest, "TestAStepCostsItsNodeTheVoteAtEveryDistance", "the step is noticed"}},
	{"a small step back costs the vote", one(tracker, "back.excess > maxStepBack", "back.excess > 0"),
		check{locktest, "TestAClockThatIsSetBackALittleCostsNothing", "the step costs a vote"}},
	{"a step back of any size is forgiven", one(tracker, " || back.excess > maxStepBack", ""),
		check{locktest, "TestALargeOrRepeatedStepBackCostsTheVote/more than 2 s", "it is forgiven"}},
	{"each step back is forgiven", one(tracker, " || s.Heard.Mono < t.strictUntil", ""),
		check{locktest, "TestALargeOrRepeatedStepBackCostsTheVote/twice in a wait", "it is forgiven"}},
	{"a step back leaves the wait for the marker running", one("internal/voters/delay.go", "forMarker: stage == hasNonce,", "forMarker: false,"),
		check{locktest, "TestAStepBackBeginsARunningWaitAnew/for the marker", "it votes before its wait is over"}},
	{"a step back leaves the wait for the seat running", one("internal/voters/delay.go", "forSeat: seated == roster.Claiming}", "forSeat: false}"),
		check{locktest, "TestAStepBackBeginsARunningWaitAnew/for the seat", "it votes before its wait is over"}},
	{"a wait that begins anew has the credit of its stamp", one("internal/voters/delay.go", "s.credit, s.phase = 0, stampDone", "s.phase = stampUnread"),
		check{locktest, "TestAStepBackBeginsARunningWaitAnew", "it votes before its wait is over"}},
	{"our own pause is underestimated",
		one(crossCheck, "min(most, a.jump.most)", "least"),
		check{locktest, "TestOurOwnPauseIsTakenOffInFullAtEveryDistance", "the lease outlives its keys"}},
	{"an imprecise reading refutes a step",
		one(crossCheck, "most < j.least/2 && most+cfg.Drift.Allowance(longer)-cfg.Drift.Allowance(0) < j.least", "most+longer < clock.Forever"),
		check{locktest, "TestAStepOfAboutARoundTripBlamesNoHonestClock", "an honest clock is blamed"}},
	{"a majority of sound clocks does not clear ours",
		one(crossCheck, "t.sound >= majority", "false"),
		check{locktest, "TestAWrongRateCostsOnlyItsNodeAtEveryDistance", "a free lock is refused"}},
	{"a clock check has no deadline",
		one(clockJudge, "check.deadline.Sub(now)", "clock.Forever"),
		check{locktest, "TestAPauseEndsOurLocksIfAllNodesGoAwayDuringTheCheck", "its keys have expired"}},
	{"a reading from before a step refutes it",
		one(crossCheck, "b.last.Asked.Mono >= j.to.Heard.Mono", "b.last.Heard.Mono >= j.to.Heard.Mono"),
		check{"internal/voters", "TestOnlyReadingsThatEncloseAJumpRefuteIt", "its reply was on the way"}},
}
