package mutants

import "slices"

// libraryMutants edit the library's Go code.
var libraryMutants = slices.Concat(rootMutants, voterMutants, transportMutants, windowMutants, lateMutants, holdMutants, workMutants, bridgeMutants, splitVoteMutants, orderMutants,
	abandonedMutants, turnMutants)

const locktest = "internal/locktest"

var rootMutants = []mutant{
	// Validity.
	{"no check of the time that an acquire took",
		one("internal/lease/acquire.go", "Won && left > 0", "Won && (true || left > 0)"),
		check{locktest, "TestGrantedAndFrozenPastTheTTLIsNoLock", "ErrorIs(t, err, ErrNoQuorum)"}},
	{"clock read before the last reply",
		one("internal/lease/acquire.go", "a.proof.validityLeft(now)", "a.proof.validityLeft(r.start)"),
		check{locktest, "TestGrantedAndFrozenPastTheTTLIsNoLock", "ErrorIs(t, err, ErrNoQuorum)"}},
	{"deadline counted from the reply",
		one("internal/lease/acquire.go", "a.phase, a.bid.served,", "a.proof.confirmedAt = now\na.phase, a.bid.served,"),
		check{locktest, "TestValidityIsTTLLessElapsedLessDrift", "start.Add(validity)"}},
	{"deadline counted from the last request",
		one("internal/lease/round.go", "if b := &r.votes[i]; !b.Sent {", "if r.Op.Acquires() && a.phase == asking { a.proof.began, a.proof.confirmedAt = now, now }\nif b := &r.votes[i]; !b.Sent {"),
		check{locktest, "TestValidityCountsFromTheFirstRequest", "l.ValidUntil()"}},
	{"drift not subtracted",
		one("clockdrift.go", "t.Validity = validity(o.drift, t.TTL); t.Validity", "t.Validity = t.TTL; t.Validity"),
		check{locktest, "TestValidityIsTTLLessElapsedLessDrift", "start.Add(validity)"}},
	{"time suspended not counted",
		one("internal/clock/clock.go", "return max(b.Mono.Sub(a.Mono), b.Boot-a.Boot)", "return b.Mono.Sub(a.Mono)"),
		check{locktest, "TestAHolderFrozenPastItsTTLKnowsAtTheFirstCall", "False(t, l.Valid())"}},
	{"deadline by fewer than a majority",
		one("internal/lease/proof.go", "at := clock.Earliest(confirmed[:majority]...)", "at := confirmed[0]"),
		check{locktest, "TestExtendProlongsALease", "a failed Extend changes nothing"}},

	// Votes.
	{"quorum one less",
		one("open.go", "K: need, NodeTimeout:", "K: need - 1, NodeTimeout:"),
		check{locktest, "TestAMinorityOfGrantsIsNoLock", "two grants of five"}},
	{"refused one denial too early",
		one("internal/lease/tally.go", "case t.isRefused():", "case t.nodes-t.denied <= t.need:"),
		check{locktest, "TestAFastMinorityDecidesNothing/denials", "three grants of five"}},
	{"given up one answer too early",
		one("internal/lease/tally.go", "t.granted+t.pending() < t.need", "t.granted+t.pending() <= t.need"),
		check{locktest, "TestAFastMinorityDecidesNothing/errors", "three grants of five"}},

	// What is written, and taken back.
	{"token used again by the next attempt",
		one("quorum.go", "token.New(p.nodes.Fences.Time(now), spec.Label)", "\"the call of \" + spec.Label"),
		check{locktest, "TestEachAttemptHasANewToken", "a token was reused"}},
	{"no undo of unanswered nodes",
		one("internal/lease/release.go", "if g.mayHold() && !a.outcome.keysStay {", "if g.holds() {"),
		check{locktest, "TestARequestThatLandsLateIsUndone", "require.Zero(t, leftovers(ps))"}},
	{"written again after Unlock",
		one("internal/lease/round.go", "(a.phase > held || tooLate", "(tooLate"),
		check{locktest, "TestAnAcquireStillQueuedAtUnlockIsDropped", "written after Unlock"}},

	// Renewals.
	{"heap order wrong",
		one("internal/agenda/agenda.go", "h[i].Entry().at < h[j]", "h[i].Entry().at > h[j]"),
		check{locktest, "TestAShortLockIsRenewedBesideALongOne", "short.Err()"}},
	{"renewed too late",
		one("internal/lease/schedule.go", "interval := a.proof.renewalInterval(a.env)", "interval := 2 * a.proof.TTL"),
		check{locktest, "TestAShortLockIsRenewedBesideALongOne", "short.Err()"}},
	{"renewal counted after the deadline",
		one("internal/lease/proof.go", " && p.remaining(now) > 0", ""),
		check{locktest, "TestARenewalDoesNotReviveAnExpiredLock", "valid again"}},
	{"refill counted as a vote",
		one("internal/lease/grant.go", "= keysRefilled, start", "= keysConfirmed, start"),
		check{locktest, "TestARefillIsNoVote", "one was given the key back"}},
	{"lost lock not given back",
		one("internal/lease/loss.go", "Release: ended,", "Release: ended && false,"),
		check{locktest, "TestMaxHoldEndsALock", "Zero(t, leftovers(ps))"}},

	// Fences.
	{"TIME may have any number of microseconds",
		one("internal/node/wire/resp.go", " || micros >= perSecond", ""),
		check{locktest, "TestAMalformedTimeIsRefusedBeforeAnyWrite", "its TIME is malformed"}},
	{"a fence that is years ahead counts",
		one("internal/node/settle.go", "s.verifier.checkFence(&a.Answer, heard.Mono)", ""),
		check{locktest, "TestANodeThatRefusesLocksIsReportedUntilItTakesThemAgain", "require.False(t, n.Votes)"}},
	{"different answers are not raised",
		one("internal/lease/fence.go", "if r.verdict != Won {", "if true {"),
		check{locktest, "TestAnswersThatDifferAreRaisedToTheHighestCounted", "ahead+1, l.Fence()"}},
	{"denial counted while the fence is raised",
		one("internal/lease/round.go", "r.cast(i, v)",
			"if r.kind.raisesFence() && (v.Kind == protocol.Denied || v.Kind == protocol.Refilled) { v.Kind = protocol.Granted }; r.cast(i, v)"),
		check{locktest, "TestAWaiterOutlivesADenialWhileItsFenceIsRaised", "it was denied first"}},
	{"answers above the fence counted",
		one("internal/lease/fence.go", "answered > 0 && answered <= chosen && ", ""),
		check{locktest, "TestANodeThatAnsweredAHigherFenceDoesNotCarryIt", "only one node carries"}},

	// Waiting.
	{"an offer counted as a grant",
		one("internal/lease/answer.go", "if v.Kind == protocol.NoVoteOurs && a.phase", "if v.Kind == protocol.Denied && protocol.IsOffer(v.Owner) { v.Answer = protocol.Answer{Kind: protocol.Granted, Fence: r.Proposed} }\nif v.Kind == protocol.NoVoteOurs && a.phase"),
		check{locktest, "TestAKeyThatIsOfferedToAnotherIsNobodysLock", "ErrorIs(t, err, ErrHeld)"}},
	{"a fair MultiLock never yields",
		one("internal/waiting/reserve.go", "r.ends = now.Add(r.length)", "r.ends = now.Add(time.Hour)"),
		check{locktest, "TestAFairMultiLockPassesOnAnOfferThatItCannotUse", "the offer was not passed on"}},

	// Readers.
	{"calls that write share a lock",
		[]edit{
			{"internal/waiting/call.go", "	case l.reads:\n", "	case true:\n"},
			{"redlock.go", "if w.Mode != lease.Shared {", "if false {"},
			{"redlock.go", "if c.Mode == lease.Shared {", "if true {"},
		},
		check{locktest, "TestUnlockAdmitsExactlyOneWaitingWriter", "two writers"}},

	// Clients that disagree.
	{"an acquire under way ignores the quarantine",
		one("quorum.go", "!p.isQuarantined(predecessor)", "(true || predecessor == \"\")"),
		check{locktest, "TestNoProcessTakesANewLockWhileAForeignQuorumMayHoldIt", "two owners"}},

	// How a lock ends.
	{"Close releases under running work",
		one("internal/lease/acquisition.go", "if h.running > 0 || h.retired {", "if h.running < 0 {"),
		check{locktest, "TestCloseReleasesNothingUnderRunningWork", "released under running work"}},
	{"Do releases under other work of its handle",
		one("internal/lease/handle.go", "h.retired && h.running == 0", "h.retired"),
		check{locktest, "TestDoUnlocksAfterTheLastWorkOfItsHandle", "released under running work"}},
	{"a lost lock frees its other keys at once",
		one("internal/lease/acquisition.go", "return a.handles != nil && a.keptFor(now) > 0", "return false"),
		check{locktest, "TestALostLockKeepsItsOtherKeysUntilTheLastUnlock", "released under running work"}},
	{"a call within a lost lock gets a new one",
		one("nested.go", "case outer.Lost != nil:", "case false:"),
		check{locktest, "TestACallWithinALostLockGetsNoNewOne", "work ran within a lost lock"}},
	{"Unlock ignores the answers to its release",
		one("internal/lease/release.go", "if a.bid.served && a.outcome.unlocker != nil {", "if false {"),
		check{locktest, "TestUnlockFindsALossSinceTheLastRenewal", "lock lost"}},
	{"Unlock ignores nodes that never had the lock",
		one("internal/lease/release.go", "r.tally.lacking++", ""),
		check{locktest, "TestDoTellsThatARivalHadTheLock", "lock lost"}},
	{"a renewal that nobody awaits hides a loss",
		one("internal/lease/answer.go", "loss != nil && a.phase == held {", "loss != nil && false {"),
		check{locktest, "TestARenewalThatNobodyAwaitsHidesNoLoss", "pause == 0, l.Valid()"}},
	{"Unlock forgets what a failed renewal refilled",
		one("internal/lease/loss.go", "p.confirmedAt.Mono < p.refilledAt", "false"),
		check{locktest, "TestUnlockCountsWhatAFailedRenewalRefilled/the renewal failed", "RequireLost(t, l.Unlock(bg)"}},
	{"one mark makes a loss a revocation",
		one("internal/lease/tally.go", "t.revoked > 0 && t.nodes-t.revoked-holding < t.rivalNeeds", "t.revoked > 0"),
		check{locktest, "TestALossIsARevocationOnlyIfRivalsStayOut", "an operator has revoked it"}},

	// Handoff.
	{"a handoff is spent while a try is open",
		one("internal/lease/handoff.go", "\t\t\topen++", "\t\t\tgone++"),
		check{locktest, "TestAStringIsNotSpentWhileATryIsOpen", "the handoff is spent"}},
	{"a handoff restarts the lock's validity",
		one("internal/lease/renewal.go", "case purpose == ToKeep || !p.Fixed:", "case true:"),
		check{locktest, "TestEveryLimitHoldsThroughAHandoff", "ErrHandoffSpent, fault"}},
	{"a handoff's keys outlast its limit",
		one("internal/lease/round.go", "r.Millis = max(1,", "_ = max(1,"),
		check{locktest, "TestEveryLimitHoldsThroughAHandoff", "ErrHandoffSpent, fault"}},
}
