package mutants

const (
	lines   = "internal/waiting/waiting.go"
	voter   = "internal/voters/voter.go"
	restore = "internal/voters/restore.go"
	voters  = "internal/voters/voters.go"
	serving = "internal/voters/server.go"
)

// libraryMutants edit the library's Go code.
var libraryMutants = []mutant{
	// Validity.
	{"no check of the time that an acquire took",
		one("quorum.go", "if r.verdict == won && left > 0 && why != ErrClosed {", "if r.verdict == won && left > -clock.Forever && why != ErrClosed {"),
		check{".", "TestGrantedAndFrozenPastTheTTLIsNoLock", "ErrorIs(t, err, ErrNoQuorum)"}},
	{"clock read before the last reply",
		one("quorum.go", "	now := q.clock.Now()\n	left := a.remaining(now)\n	if r.verdict == won", "	now := r.start\n	left := a.remaining(now)\n	if r.verdict == won"),
		check{".", "TestGrantedAndFrozenPastTheTTLIsNoLock", "ErrorIs(t, err, ErrNoQuorum)"}},
	{"deadline counted from the reply",
		one("quorum.go", "		a.phase, a.owned, a.from = held, !a.handsOver, \"\"\n", "		a.phase, a.owned, a.from, a.confirmedAt = held, !a.handsOver, \"\", now\n"),
		check{".", "TestValidityIsTTLLessElapsedLessDrift", "start.Add(validity)"}},
	{"deadline counted from the last request",
		one("round.go", "	if !req.sent {\n", "	if r.Op == node.Acquire && a.phase == asking {\n		a.began, a.confirmedAt = now, now\n	}\n	if !req.sent {\n"),
		check{".", "TestValidityCountsFromTheFirstRequest", "l.ValidUntil()"}},
	{"drift not subtracted",
		one("options.go", "t.validity = validity(o.drift, t.ttl); t.validity", "t.validity = t.ttl; t.validity"),
		check{".", "TestValidityIsTTLLessElapsedLessDrift", "start.Add(validity)"}},
	{"time suspended not counted",
		one("internal/clock/clock.go", "return max(b.Mono-a.Mono, b.Boot-a.Boot)", "return b.Mono - a.Mono"),
		check{".", "TestAHolderFrozenPastItsTTLKnowsAtTheFirstCall", "False(t, l.Valid())"}},
	{"deadline by fewer than a majority",
		one("clockdrift.go", "at := confirmed[majority-1]", "at := confirmed[0]"),
		check{".", "TestExtendProlongsALease", "a failed Extend changes nothing"}},

	// Votes.
	{"quorum one less",
		one("redlock.go", "q := &quorum{need: need, majority: majorityOf(len(nodes))", "q := &quorum{need: need - 1, majority: majorityOf(len(nodes)) - 1"),
		check{".", "TestAMinorityOfGrantsIsNoLock", "two grants of five"}},
	{"refused one denial too early",
		one("round.go", "	case n-r.denied < r.need:", "	case n-r.denied <= r.need:"),
		check{".", "TestAFastMinorityDecidesNothing/denials", "three grants of five"}},
	{"given up one answer too early",
		one("round.go", "	case n-r.denied-r.unknown < r.need && n-r.denied-pending >= r.need:", "	case n-r.denied-r.unknown <= r.need && n-r.denied-pending >= r.need:"),
		check{".", "TestAFastMinorityDecidesNothing/errors", "three grants of five"}},

	// What is written, and taken back.
	{"token used again by the next attempt",
		one("quorum.go", "token.New(q.fences.Time(now), req.label)", `"the call of "+req.since.String()`),
		check{".", "TestEachAttemptHasANewToken", "a token was reused"}},
	{"no undo of unanswered nodes",
		one("quorum.go", "if may[i] = s.mayHold; s.mayHold {", "if may[i] = s.holds; s.holds {"),
		check{".", "TestARequestThatLandsLateIsUndone", "require.Zero(t, leftovers(ps))"}},
	{"written again after Unlock",
		one("round.go", "(a.phase == dead || r.begun", "(r.begun"),
		check{".", "TestAnAcquireStillQueuedAtUnlockIsDropped", "written after Unlock"}},
	{"undone before its latest second",
		one("internal/node/undo.go", "case v.Kind == Granted && second > u.latest:", "case v.Kind == Granted && second > 0:"),
		check{"internal/node", "TestAnUndoOfADoubtfulRequestOutlivesItsSecond", `Empty(t, p.Owner("a"))`}},

	// Renewals.
	{"heap order wrong",
		one("watchdog.go", "return h[i].watch.next < h[j].watch.next", "return h[i].watch.next > h[j].watch.next"),
		check{".", "TestAShortLockIsRenewedBesideALongOne", "short.Err()"}},
	{"renewed too late",
		one("watchdog.go", "third := a.ttl / 3", "third := 2 * a.ttl"),
		check{".", "TestAShortLockIsRenewedBesideALongOne", "short.Err()"}},
	{"renewal counted after the deadline",
		one("clockdrift.go", "at.Mono > a.confirmedAt.Mono && a.remaining(now()) > 0 {", "at.Mono > a.confirmedAt.Mono {"),
		check{".", "TestARenewalDoesNotReviveAnExpiredLock", "valid again"}},
	{"refill counted as a vote",
		one("node.go", "s.confirmedAt, s.holds, s.confirms, s.mayHold, s.everHeld = start, true, false, true, true", "s.confirmedAt, s.holds, s.confirms, s.mayHold, s.everHeld = start, true, true, true, true"),
		check{".", "TestARefillIsNoVote", "one was given the key back"}},
	{"renewals count on nodes without a vote",
		one(voters, "len(vs.nodes) > 1 || left <= vs.Drift", "left <= vs.Drift"),
		check{".", "TestARenewalNeedsAMajorityOfVotingNodes", "ErrNotExtended"}},
	{"renewals wait behind acquires",
		one("internal/node/node.go", "		if r.Op == Acquire && r.From == \"\" {", "		if r.Op != Release {"),
		check{"internal/node", "TestRenewalsAndReleasesLeaveBeforeAcquires", "v.of[:4]"}},
	{"lost lock not given back",
		one("quorum.go", "	q.startRelease(a, nil)\n	if a.handsOver {", "	if a.handsOver {"),
		check{".", "TestMaxHoldEndsALock", "Zero(t, leftovers(ps))"}},

	// Fences.
	{"different answers are not raised",
		one("quorum.go", "	if acquire.verdict != won {\n		a.mu.Unlock()\n		return nil", "	if a.setFence(a.fence); true {\n		a.mu.Unlock()\n		return nil"),
		check{".", "TestAnswersThatDifferAreRaisedToTheHighestCounted", "ahead+1, l.Fence()"}},
	{"denial counted while the fence is raised",
		one("round.go", "	case v.Kind == node.Granted:\n		r.granted++\n", "	case v.Kind == node.Granted, r.raising && v.Kind == node.Denied, r.raising && v.Kind == node.Refilled:\n		r.granted++\n"),
		check{".", "TestAWaiterOutlivesADenialWhileItsFenceIsRaised", "it was denied first"}},
	{"answers above the fence counted",
		one("node.go", "return s.fence > 0 && s.fence <= a.fence && !s.inDoubt", "return !s.inDoubt"),
		check{".", "TestANodeThatAnsweredAHigherFenceDoesNotCarryIt", "only one node carries"}},

	// Waiting.
	{"an offer counted as a grant",
		one("round.go", "	if v.Kind == node.NoVoteOurs && a.phase == held", "	if v.Kind == node.Denied && waiting.IsOffer(v.Owner) {\n		v = node.Answer{Kind: node.Granted, Fence: r.Proposed}\n	}\n	if v.Kind == node.NoVoteOurs && a.phase == held"),
		check{".", "TestAKeyThatIsOfferedToAnotherIsNobodysLock", "ErrorIs(t, err, ErrHeld)"}},
	{"a fair MultiLock lets its offers run out",
		one("wait.go", "time.AfterFunc(waiting.OfferLasts/2, ", "time.AfterFunc(time.Hour+waiting.OfferLasts, "),
		check{".", "TestAFairMultiLockPassesOnAnOfferThatItCannotUse", "the offer was not passed on"}},
	{"next call not woken by Unlock",
		one(lines, "	release(\">\" + c.place)\n", "	if release(\">\" + c.place); true {\n		return\n	}\n"),
		check{".", "TestUnlockAdmitsExactlyOneWaitingWriter", "nobody was woken"}},
	{"nobody polls",
		one("internal/waiting/poll.go", "			ls.inspect(lines[:n], keys[:n])\n", ""),
		check{".", "TestALostMessageCostsOnePollNotATTL", "onePoll"}},

	// Readers.
	{"calls that write share a lock",
		[]edit{
			{lines, "	if !l.reads {\n		return\n	}\n", ""},
			{"wait.go", "			if !w.reads {\n				w.Won(a)\n			}\n", ""},
			{"redlock.go", "	if t.reads {\n		caller.Won(a)", "	if true {\n		caller.Won(a)"},
		},
		check{".", "TestUnlockAdmitsExactlyOneWaitingWriter", "two writers"}},

	// Who may vote.
	{"no guard",
		one(restore, "	case now < over:\n", "	case now < over && false:\n"),
		check{".", "TestAnotherRestartBeginsTheGuardAnew", "[]bool{false, true, true, true, true}, grants("}},
	{"F not added to the guard",
		one(voters, "o.Drift.Stretch(min(o.Guard, clock.Forever) + min(o.Failover, clock.Forever))", "o.Drift.Stretch(min(o.Guard, clock.Forever))"),
		check{".", "TestPromotedReplicasThatDoNotKnowALockGiveItToNobody/3", "a promoted replica votes after"}},
	{"run_id alone taken for the run",
		one(serving, `f["run_id"] + "-" + promoted`, `f["run_id"] + "-" + noPromotion`),
		check{".", "TestAMasterThatIsPromotedAgainIsANewRun/its clients are cut off, as a Sentinel does", "ErrorIs(t, err, ErrNoQuorum)"}},
	{"new connection asks for the vote of the run before",
		one(voter, "first step\n	v.chooseMarker()\n", "first step\n"),
		check{".", "TestAnAcquireResentToARestartedServerGetsNoVote", "ErrorIs(t, err, ErrNoQuorum)"}},
	{"missing marker taken for a new keyspace",
		one(restore, "	case forgot:\n		v.writeNonce(c)\n", "	case v.found == \"\":\n		v.replace(c, v.votingMarker(), nil)\n	case forgot:\n		v.writeNonce(c)\n"),
		check{".", "TestAFlushOfAMajorityIsNotAFirstUse", "ErrorIs(t, err, ErrNoQuorum)"}},
	{"counters not given to a node that lost its own",
		one(restore, "		if ok {\n			v.replace(c, v.votingMarker(), counters)\n", "		if ok {\n			clear(counters)\n			v.replace(c, v.votingMarker(), counters)\n"),
		check{".", "TestANodeIsHealedWithTheHighestCountersOfAMajority", "any three of the four others"}},
	{"counters that nobody can tell do not leap",
		one("internal/voters/counters.go", "	if highest <= micros+uint64(v.vs.Guard.Microseconds()/2) {", "	if highest <= fence.Max+micros {"),
		check{".", "TestFencesRiseWhereOneNodeForgotThemAndAnotherIsAway", "last.Fence()"}},
	{"the only node's renewals count to the end",
		one(voters, "left <= vs.Drift.Stretch(vs.Failover)", "left <= 0"),
		check{".", "TestTheOnlyNodeKeepsALockThatOutlivesTheOldMaster/found out late", "row.kept, l.Valid()"}},
	{"the only node's renewals do not count while it waits",
		one(voters, "len(vs.nodes) > 1 || left <=", "len(vs.nodes) > 0 || left <="),
		check{".", "TestTheOnlyNodeKeepsALockThatOutlivesTheOldMaster/found out soon", "row.kept, l.Valid()"}},
}
