package mutants

const (
	rosterTests   = "internal/roster"
	rosterWitness = rosterTests + "/witness.go"
	rosterClaim   = rosterTests + "/claim.go"
	rosterStatus  = rosterTests + "/status.go"
	rosterTable   = rosterTests + "/table.go"
	seatSteps     = "internal/voters/seat.go"
)

var (
	earlySeat       = "it votes before its wait is over"
	witnessInReach  = check{locktest, "TestAnEvictedServerKeepsNoLockAlive", "the lock outlasts the wait"}
	evictionInRound = check{locktest, "TestAGrantIsTakenBackWhenTheSameRoundShowsAnEviction", "two owners"}
	noRoster        = one(seatSteps, "return o.Mode() == Guarded && len(o.Nodes) >= roster.MinSeats &&", "return false &&")
)

func witnessRule(assertion string) check {
	return check{rosterTests, "TestAWaitBeginsWhenAMajorityOfOthersWasReadAgain", assertion}
}

var rosterMutants = []mutant{
	{"roster: there is none", noRoster, check{locktest, "TestTwoServersOfOneSeatNeverBothVote", "both vote"}},
	{"roster: an evicted server's answers count",
		one("internal/node/verifier.go", "!e.seated &&", "false &&"), witnessInReach},
	{"roster: an evicted server bridges", one(bridging, ", v.Seat().Contends:", ":"), witnessInReach},
	{"roster: a confirmation from a lapse counts", one("internal/lease/answer.go", "g.confirmedAt = clock.Earliest(g.confirmedAt, lapse.From)", ""),
		check{locktest, "TestAConfirmationCountsOnlyForATermWithoutWitnesses", "the lock outlasts the wait"}},
	{"roster: a grant from a lapse counts", one("internal/lease/answer.go", "if r.verdict == Undecided &&", "if false &&"), evictionInRound},
	{"roster: a run that leaves its node leaves no lapse", one(rosterTable, "t.noteLapseLocked(j, successor, now)", "_ = successor"),
		check{locktest, "TestAGrantIsTakenBackWhenItsNameMovesToTheSuccessor", "two owners"}},
	{"roster: a lapse spares a server that has only another run", one(rosterTable, "if successor == n.Server {", "if false {"),
		check{rosterTests, "TestARunThatLeavesItsNodeUnwitnessedLeavesALapse", "its answers count, if"}},
	{"roster: a successor bridges within a lapse", one("internal/lease/answer.go", "lapse.Covers(server, b.sentAt)", "lapse.Covers(cmp.Or(v.Server, server), b.sentAt)"),
		check{"internal/lease", "TestALapseSparesOnlyTheVoteOfASuccessor", "the verdict with a successor's answer"}},
	{"roster: a lapse voids a request that left after it",
		one("internal/lease/answer.go", "lapse.Covers(b.server, r.askedAt(b))", "lapse.Covers(b.server, r.start)"),
		check{"internal/lease", "TestALapseVoidsOnlyTheRequestsThatLeftWithinIt", "the verdict, if"}},
	{"roster: a lapse ends before the status changes",
		one(rosterTable, "t.deriveLocked(now())", "t.mu.Unlock(); at := now(); t.mu.Lock(); t.deriveLocked(at)"),
		check{rosterTests, "TestALapseEndsOnlyWhenTheOldStatusIsOutOfReach", "the old status can still be read"}},
	{"roster: only inspections read it",
		one(seatSteps, "clock.Elapsed(s.readAt, now) < s.cfg.rosterTerm()/readsPerTerm && ", ""), evictionInRound},
	{"roster: a claim needs no wait", one(rosterStatus, "stored && own.DelayOver:", "stored && n.Votes:"),
		check{locktest, "TestAVoteWithoutASeatEndsNoWait/a stored vote", earlySeat}},
	{"roster: the wait leaves the term out", one(seatSteps, "Failover: cfg.rosterTerm()}", "}"),
		check{locktest, "TestAVoteWithoutASeatEndsNoWait/init on it alone", earlySeat}},
	{"roster: one witness is enough", one(rosterWitness, "case vote >= t.majority:", "case vote+1 >= t.majority:"), witnessRule("one witness")},
	{"roster: witnesses are read once", one(rosterWitness, "w.Asked.Mono >= since && ", ""), witnessRule("not read again")},
	{"roster: the fallback does not hear all nodes",
		one(rosterWitness, "case lack > 0, slices.Contains(present, Connecting):", "case lack > 0:"), witnessRule("a slow node")},
	{"roster: the fallback needs no witness", one(rosterWitness, "return answer+1 >= t.majority", "return true"),
		check{rosterTests, "TestAPoolThatIsCutOffBeginsNoWait", "no witness is enough"}},
	{"roster: there is no fallback", one(rosterWitness, "return answer+1 >= t.majority", "return false"),
		check{locktest, "TestARestartBesideADeadNodeHealsAndLeavesThatItsSeat", "the restart does not heal"}},
	{"roster: a contender has the fallback", one(rosterWitness, "return answer+1 == len(t.nodes)", "return answer+1 >= t.majority"),
		check{locktest, "TestAnEvictedServerNeedsAllWitnessesToReturn", "behind the back of a witness"}},
	{"roster: a contender claims a seat that it cannot get", one(rosterClaim, "if futile || ", "if false && futile || "),
		check{locktest, "TestAnOldListThatGetsNoQuorumEvictsNobody", "has taken the seat"}},
	{"roster: a wait serves any claim", one(rosterClaim, " && s.Record == waited:", ":"),
		check{rosterTests, "TestAWaitServesOnlyItsOwnClaim", "an earlier claim"}},
	{"roster: a pool forgets with its servers", one(rosterTable, "if t.wasBootstrappedAgain() {", "if true {"),
		check{rosterTests, "TestAPoolRemembersAnEvictionThatTheServersForget", "forgotten"}},
	{"roster: a stranger's is merged", one(rosterTable, "return isEstablished(theirs) &&", "return false &&"),
		check{rosterTests, "TestTheRosterOfAnotherSetIsNotMerged", "a stranger makes a quorum"}},
	{"roster: any server takes a vacant seat", one(rosterStatus, "mayTakeVacant := n.Votes && ", "mayTakeVacant := "),
		check{rosterTests, "TestOnlyAServerThatVotesTakesAVacantSeat", "without a vote takes a vacant seat"}},
	{"roster: damage leaves a vacancy", one(rosterStatus, "n.Votes && n.damage == nil &&", "n.Votes &&"),
		check{locktest, "TestAnUnreadableRosterCostsOneWait", "Problem, advice"}},
	{"roster: an evicted server claims at once", one(rosterClaim, "return s.Contends && max", "return false && max"),
		check{locktest, "TestAReplacedMasterDoesNotMakeItsSuccessorWaitAnew", "no vote after the wait"}},
	{"roster: a server bridges for another seat", one("internal/lease/answer.go", "own.seat != v.Seat", "false"),
		check{locktest, "TestAServerOfAnotherSeatBridgesNoLock", "the lock outlasts its key"}},
}

var simulatedRosterMutants = []mutant{
	simulated("roster: there is none", "replaced-under-partition", "two owners"),
	simulated("roster: the wait leaves the term out", "init-alone", simEarlyVote),
}
