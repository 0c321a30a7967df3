package mutants

// permitMutants edit the semaphore, and the history checker that counts its holders.
var permitMutants = []mutant{
	{"permits: a semaphore has one too many",
		one("internal/permit/search.go", "permit := rand.N(s.permits)", "permit := rand.N(s.permits + 1)"),
		check{"redlocktest", "TestAHistoryCountsTheHoldersOfASemaphore", "which has only 3"}},
	{"permits: a history does not tell them apart",
		one("redlocktest/check.go", "permit.Name(name, s.acquired.Permit)", "permit.Name(name, 0)"),
		check{"redlocktest", "TestAHistoryCountsTheHoldersOfASemaphore", "at the same time"}},
	{"permits: an ordinary lock is not counted",
		one("internal/permit/names.go", "if i == 0 {", "if false {"),
		check{locktest, "TestTheKeysOfPermitsKeepTheirNames", "lock:a"}},
	{"permits: one nests as an exclusive lock",
		one("nested.go", "outer.Permits > r.Permits", "false"),
		check{locktest, "TestAPermitNestsOnlyAsAPermit", "ErrWithin"}},
	{"permits: an adopted one looks exclusive",
		one("handoff.go", "t.Permits = from.Permits", "t.Permits = 0"),
		check{locktest, "TestAnAdoptedPermitStaysThatPermit", "adopted.Permits()"}},
	{"permits: fencesql takes one for a write lock",
		one("fencesql/claim.go", " && l.Permits() == 0", ""),
		check{"fencesql", "TestAPermitIsNoWriteLock", "nor does a permit"}},
	{"permits: a search ends with its guess",
		one("internal/permit/search.go", "if !isTaken(s.guess()) {", "if !isTaken(s.guess()) || true {"),
		check{locktest, "TestASemaphoreHasAsManyHoldersAsPermits", "a permit is free"}},
	{"permits: an unfinished search is ErrHeld",
		one("permits.go", "case s.unsure:", "case false:"),
		check{locktest, "TestASearchThatIsCutShortIsNotErrHeld", "ErrNoQuorum"}},
	{"permits: an unlock takes later calls out of the queue",
		one("permits.go", "\t\t\ta.ForgetPlace()\n", ""),
		check{locktest, "TestAnUnlockLeavesLaterCallsForAPermitInTheQueue", "not served"}},
	{"permits: a fair call uses the place of an earlier one",
		one("internal/permit/line.go", "!c.Fair && ", ""),
		check{locktest, "TestFairCallsGetPermitsInTheirOrder", "not served"}},
	{"permits: a call that gives up goes by the last round", one("internal/permit/call.go", "return c.line.failed", "return false"),
		check{locktest, "TestACallThatGivesUpSaysThatAllPermitsAreTakenOnlyIfItKnows", "the permits have expired"}},
	{"permits: a fair newcomer passes the queue",
		one("permits.go", "if s.Fair {", "if false {"),
		check{locktest, "TestAFairNewcomerLeavesAVanishedPermitToAWaiter", "not served"}},
}

var simulatedPermitMutants = []mutant{
	simulated("permits: a semaphore has one too many", "semaphore", "more holders than permits"),
}
