package mutants

// orderMutants remove the rules by which waiters keep their places.
var orderMutants = []mutant{
	{"a free key goes to whoever asks",
		lua("acquire", "if standing and replaced then", "if false then"),
		transcript("summons/a free key goes to the first waiter", "-> 1 granted")},
	{"a woken waiter leaves the queue",
		lua("queue", "if not (answers or err) then", "if not err then"),
		transcript("summons/a woken waiter keeps its place until it takes the key", "redlock:queue:a is gone")},
	{"a waiter that is subscribing counts as gone",
		lua("queue", "standing == FAIR_SUBSCRIBING", "false"),
		check{locktest, "TestAFairWaiterIsNotPassedBeforeItHasSubscribed", "served out of order"}},
	{"a waiter is never overdue",
		lua("summons", "QUEUE_TTL - left <= patience", "left > 0"),
		check{locktest, "TestReadersPassAWriterThatNoLongerAnswers", "a silent writer keeps readers out"}},
	{"a writer answers no probe",
		one("internal/waiting/wake.go", "	l.answerProbes(ls, now)\n", ""),
		check{locktest, "TestReadersPassAWriterThatNoLongerAnswers", "a writer that answers keeps its place"}},
	{"a fair reader shares the lock of an earlier one",
		one("wait.go", "if w.fair || w.isLease()", "if w.isLease()"),
		check{locktest, "TestFairReadersAndWritersAreServedInOrder", "served out of order"}},
	{"a call takes its place after the minimum hold before it",
		one("internal/waiting/line.go", "case c.expires && l.calls[0].fair:", "case false:"),
		check{locktest, "TestFairOrderHoldsBehindAMinimumHoldOfTheSamePool", "both calls have a place"}},
	{"a place is drawn from the earlier of two clocks",
		one("wait.go", "known[(len(q.nodes)-1)/2]", "known[(len(known)-1)/2]"),
		check{locktest, "TestANewPoolHasItsPlaceAmongNodesWhoseClocksDiffer", "served out of order"}},
}
