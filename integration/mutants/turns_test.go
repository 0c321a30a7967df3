package mutants

const barrierFile = "internal/waiting/barrier.go"

// turnMutants remove the rules by which polling calls and starving MultiLocks get their turn, and
// leave others theirs.
var turnMutants = []mutant{
	{"turns: polling is accepted on a cluster",
		one("open.go", "case o.lock.polls() &&", "case false &&"),
		check{locktest, "TestPollingIsRefusedWhereItCannotWork", "two deploys"}},
	{"turns: a polling call never queues",
		one("wait.go", "NeedsQueue: w.Polls &&", "NeedsQueue: false &&"),
		check{locktest, "TestPollingAndQueueingPoolsTakeTurns", "is not greater than"}},
	{"turns: polling calls queue behind each other",
		one("quorum.go", "if spec.Polls {", "if false {"),
		check{locktest, "TestPollingAndQueueingPoolsTakeTurns", "all calls poll again"}},
	{"turns: a barrier keeps no free key",
		one(barrierFile, "		l.lines.tellAll(l.keys, protocol.Keep(l.place))\n", ""),
		check{locktest, "TestAStarvingMultiLockOutlastsSlowHoldersAtAnyDistance", "it starves"}},
	{"turns: a barrier never grows",
		one(barrierFile, "if s.slowHolder {", "if false {"),
		check{locktest, "TestAStarvingMultiLockOutlastsSlowHoldersAtAnyDistance", "it starves"}},
	{"turns: a barrier always grows",
		one(barrierFile, "if s.slowHolder {", "if s.lastBlocker != nil {"),
		check{locktest, "TestStarvingMultiLocksLetHoldersTakeASecondResource", "barriers grow"}},
	{"turns: a barrier stays up",
		one(barrierFile, "until: from.Add(length)}", "until: from.Add(time.Hour)}"),
		check{locktest, "TestAStarvingMultiLockLetsOthersPassWhileOneHolderStays", "a barrier stays up"}},
	{"turns: a barrier replaces a lock",
		lua("release", "place, 'NX', 'PX', OFFER_TTL)", "place, 'PX', OFFER_TTL)"),
		transcript("keep/a lock and an offer to another waiter stay as they are", "a = T1@ann")},
	{"turns: a barrier shortens a lock",
		lua("release", "    if isOfferTo(value, place) then", "    if value ~= '' then"),
		transcript("keep/a lock and an offer to another waiter stay as they are", "a = mine 0.2s")},
}
