package mutants

import "slices"

// libraryMutants edit the library's Go code.
var libraryMutants = slices.Concat(rootMutants, voterMutants, transportMutants, windowMutants, holdMutants, workMutants, bridgeMutants, splitVoteMutants, orderMutants,
	turnMutants)

const locktest = "internal/locktest"

var rootMutants = []mutant{
	// Validity.
	{"no check of the time that an acquire took",
		one("quorum.go", "won && left > 0", "won && left > -clock.Forever"),
		check{locktest, "TestGrantedAndFrozenPastTheTTLIsNoLock", "ErrorIs(t, err, ErrNoQuorum)"}},
	{"clock read before the last reply",
		one("quorum.go", "	now := q.clock.Now()\n	left := a.remaining(now)\n	if r.verdict == won", "	now := r.start\n	left := a.remaining(now)\n	if r.verdict == won"),
		check{locktest, "TestGrantedAndFrozenPastTheTTLIsNoLock", "ErrorIs(t, err, ErrNoQuorum)"}},
	{"deadline counted from the reply",
		one("quorum.go", "a.phase, a.bid.served,", "a.confirmedAt = now\na.phase, a.bid.served,"),
		check{locktest, "TestValidityIsTTLLessElapsedLessDrift", "start.Add(validity)"}},
	{"deadline counted from the last request",
		one("round.go", "	if !req.sent {\n", "	if r.Op.Acquires() && a.phase == asking {\n		a.began, a.confirmedAt = now, now\n	}\n	if !req.sent {\n"),
		check{locktest, "TestValidityCountsFromTheFirstRequest", "l.ValidUntil()"}},
	{"drift not subtracted",
		one("settings.go", "t.validity = validity(o.drift, t.ttl); t.validity", "t.validity = t.ttl; t.validity"),
		check{locktest, "TestValidityIsTTLLessElapsedLessDrift", "start.Add(validity)"}},
	{"time suspended not counted",
		one("internal/clock/clock.go", "return max(b.Mono.Sub(a.Mono), b.Boot-a.Boot)", "return b.Mono.Sub(a.Mono)"),
		check{locktest, "TestAHolderFrozenPastItsTTLKnowsAtTheFirstCall", "False(t, l.Valid())"}},
	{"deadline by fewer than a majority",
		one("clockdrift.go", "at := confirmed[majority-1]", "at := confirmed[0]"),
		check{locktest, "TestExtendProlongsALease", "a failed Extend changes nothing"}},

	// Votes.
	{"quorum one less",
		one("redlock.go", "q := &quorum{need: need, majority: majorityOf(len(nodes))", "q := &quorum{need: need - 1, majority: majorityOf(len(nodes)) - 1"),
		check{locktest, "TestAMinorityOfGrantsIsNoLock", "two grants of five"}},
	{"refused one denial too early",
		one("tally.go", "case t.isRefused():", "case t.nodes-t.denied <= t.need:"),
		check{locktest, "TestAFastMinorityDecidesNothing/denials", "three grants of five"}},
	{"given up one answer too early",
		one("tally.go", "t.granted+t.pending() < t.need", "t.granted+t.pending() <= t.need"),
		check{locktest, "TestAFastMinorityDecidesNothing/errors", "three grants of five"}},

	// What is written, and taken back.
	{"token used again by the next attempt",
		one("quorum.go", "token.New(q.fences.Time(now), req.label)", `"the call of "+req.since.SinceEpoch().String()`),
		check{locktest, "TestEachAttemptHasANewToken", "a token was reused"}},
	{"no undo of unanswered nodes",
		one("release.go", "holders[i] = s.mayHold()", "holders[i] = s.holds()"),
		check{locktest, "TestARequestThatLandsLateIsUndone", "require.Zero(t, leftovers(ps))"}},
	{"written again after Unlock",
		one("round.go", "(a.phase > held || r.begun", "(r.begun"),
		check{locktest, "TestAnAcquireStillQueuedAtUnlockIsDropped", "written after Unlock"}},

	// Renewals.
	{"heap order wrong",
		one("watchdog.go", "return h[i].watch.next < h[j].watch.next", "return h[i].watch.next > h[j].watch.next"),
		check{locktest, "TestAShortLockIsRenewedBesideALongOne", "short.Err()"}},
	{"renewed too late",
		one("watchdog.go", "third := t.ttl / 3", "third := 2 * t.ttl"),
		check{locktest, "TestAShortLockIsRenewedBesideALongOne", "short.Err()"}},
	{"renewal counted after the deadline",
		one("clockdrift.go", " && l.remaining(now()) > 0", ""),
		check{locktest, "TestARenewalDoesNotReviveAnExpiredLock", "valid again"}},
	{"refill counted as a vote",
		one("node.go", "= keysRefilled, start", "= keysConfirmed, start"),
		check{locktest, "TestARefillIsNoVote", "one was given the key back"}},
	{"lost lock not given back",
		one("loss.go", "q.startRelease(a, nil)", ""),
		check{locktest, "TestMaxHoldEndsALock", "Zero(t, leftovers(ps))"}},

	// Fences.
	{"different answers are not raised",
		one("fence.go", "	if acquire.verdict != won {\n		a.mu.Unlock()\n		return nil", "	if true {\n		a.mu.Unlock()\n		return nil"),
		check{locktest, "TestAnswersThatDifferAreRaisedToTheHighestCounted", "ahead+1, l.Fence()"}},
	{"denial counted while the fence is raised",
		one("round.go", "r.cast(i, v)",
			"if r.kind.raisesFence() && (v.Kind == protocol.Denied || v.Kind == protocol.Refilled) { v.Kind = protocol.Granted }; r.cast(i, v)"),
		check{locktest, "TestAWaiterOutlivesADenialWhileItsFenceIsRaised", "it was denied first"}},
	{"answers above the fence counted",
		one("fence.go", "f > 0 && f <= a.fence && ", "f >= 0 && "),
		check{locktest, "TestANodeThatAnsweredAHigherFenceDoesNotCarryIt", "only one node carries"}},

	// Waiting.
	{"an offer counted as a grant",
		one("round.go", "	if v.Kind == protocol.NoVoteOurs && a.phase == held", "	if v.Kind == protocol.Denied && protocol.IsOffer(v.Owner) {\n		v = protocol.Answer{Kind: protocol.Granted, Fence: r.Proposed}\n	}\n	if v.Kind == protocol.NoVoteOurs && a.phase == held"),
		check{locktest, "TestAKeyThatIsOfferedToAnotherIsNobodysLock", "ErrorIs(t, err, ErrHeld)"}},
	{"a fair MultiLock never yields",
		one("internal/waiting/reserve.go", "r.ends = now.Add(r.lasts)", "r.ends = now.Add(time.Hour)"),
		check{locktest, "TestAFairMultiLockPassesOnAnOfferThatItCannotUse", "the offer was not passed on"}},

	// Readers.
	{"calls that write share a lock",
		[]edit{
			{"internal/waiting/line.go", "	case l.reads:\n", "	case true:\n"},
			{"wait.go", "			if w.kind != shared {\n				w.Won(a)\n			}\n", ""},
			{"redlock.go", "	if t.kind == shared {\n		caller.Won(a)", "	if true {\n		caller.Won(a)"},
		},
		check{locktest, "TestUnlockAdmitsExactlyOneWaitingWriter", "two writers"}},

	// Clients that disagree.
	{"an acquire under way ignores the quarantine",
		one("quorum.go", " && !q.isQuarantined(a.bid.predecessor)", ""),
		check{locktest, "TestNoProcessTakesANewLockWhileAForeignQuorumMayHoldIt", "two owners"}},

	// How a lock ends.
	{"Close releases under running work",
		one("work.go", "if u.running > 0 {", "if u.running < 0 {"),
		check{locktest, "TestCloseReleasesNothingUnderRunningWork", "released under running work"}},
	{"Do releases under other work of its handle",
		one("work.go", "l.retired && l.running == 0", "l.retired"),
		check{locktest, "TestDoUnlocksAfterTheLastWorkOfItsHandle", "released under running work"}},
	{"a lost lock frees its other keys at once",
		one("handle.go", "return a.users != nil && a.keptFor(now) > 0", "return false"),
		check{locktest, "TestALostLockKeepsItsOtherKeysUntilTheLastUnlock", "released under running work"}},
	{"a call within a lost lock gets a new one",
		one("nested.go", "case l.loss != nil:", "case false:"),
		check{locktest, "TestACallWithinALostLockGetsNoNewOne", "work ran within a lost lock"}},
	{"Unlock ignores the answers to its release",
		one("release.go", "if end.served && a.outcome.release.by != nil {", "if false {"),
		check{locktest, "TestUnlockFindsALossSinceTheLastRenewal", "lock lost"}},
	{"Unlock ignores nodes that never had the lock",
		one("release.go", "r.tally.lacking++", ""),
		check{locktest, "TestDoTellsThatARivalHadTheLock", "lock lost"}},
	{"a renewal that nobody awaits hides a loss",
		one("round.go", "if unclaimed != nil {", "if unclaimed != nil && false {"),
		check{locktest, "TestARenewalThatNobodyAwaitsHidesNoLoss", "pause == 0, l.Valid()"}},
	{"Unlock forgets what a failed renewal refilled",
		one("loss.go", "a.confirmedAt.Mono < a.refilledAt", "false"),
		check{locktest, "TestUnlockCountsWhatAFailedRenewalRefilled/the renewal failed", "RequireLost(t, l.Unlock(bg)"}},
	{"one mark makes a loss a revocation",
		one("tally.go", "t.revoked > 0 && t.nodes-t.revoked-holding < t.rivalNeeds", "t.revoked > 0"),
		check{locktest, "TestALossIsARevocationOnlyIfRivalsStayOut", "an operator has revoked it"}},

	// Handoff.
	{"a handoff is spent while a try is open",
		one("adopt.go", "\t\t\topen++", "\t\t\tgone++"),
		check{locktest, "TestAStringIsNotSpentWhileATryIsOpen", "the handoff is spent"}},
	{"a handoff restarts the lock's validity",
		one("handoff.go", "q.newRenewalWithinLease(a)", "q.newRenewal(a, a.ttl)"),
		check{locktest, "TestEveryLimitHoldsThroughAHandoff", "ErrHandoffSpent, fault"}},
	{"a handoff's keys outlast its limit",
		one("handoff.go", "r.Millis = max(1,", "_ = max(1,"),
		check{locktest, "TestEveryLimitHoldsThroughAHandoff", "ErrHandoffSpent, fault"}},
}
