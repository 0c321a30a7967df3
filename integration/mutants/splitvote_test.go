package mutants

// splitVoteMutants edit how simultaneous calls that do not wait find a winner.
var splitVoteMutants = []mutant{
	{"a limited wait returns a lock that expired after its vote",
		one("redlock.go", "c.LongLease > 0 || isOver", "c.LongLease > 0"),
		check{locktest, "TestTheWinnerOfASplitVoteGetsNoLockThatExpiredWhileItWaited", "require.ErrorContains"}},
	{"a split vote is final",
		one("internal/lease/splitvote.go", "case c.rivals == 0 || c.largest >= c.need:", "case c.rivals >= 0:"),
		check{locktest, "TestASplitVoteHasOneWinnerHoweverShortItsWork", "winners"}},
	{"the winner of a split vote returns at once",
		one("redlock.go", "retries.tiebreak.awaitFollowers(ctx, a)", ""),
		check{locktest, "TestASplitVoteHasOneWinnerHoweverShortItsWork", "winners"}},
	{"a split vote waits for slow nodes",
		one("internal/lease/round.go", "!r.limited && t.granted", "false && t.granted"),
		check{locktest, "TestASlowMinorityDoesNotDelayASplitVote", "the slow nodes set the pace"}},
	{"an unresolved split vote is ErrHeld",
		one("refusal.go", "if e.verdict == ErrHeld {", "if false {"),
		check{locktest, "TestASplitVoteThatIsCutShortIsNotErrHeld", "no quorum"}},
}

const abandoned = "internal/node/abandoned.go"

// abandonedMutants edit what the keys of an attempt that has timed out mean to later calls.
var abandonedMutants = []mutant{
	{"abandoned: our own key is a holder", one(abandoned, "case removal == nil:", "case true:"),
		check{locktest, "TestAKeyThatLandsAfterItsReleaseIsNoHolderForItsOwnPool", "its own key is in the way"}},
	{"abandoned: a key that cannot be released is a holder", one(abandoned, "a.Answer = protocol.Failed(reasonOwnKey)", ""),
		check{locktest, "TestAnAbandonedKeyThatCannotBeReleasedIsNoHolder", "it is taken for a holder"}},
	{"abandoned: an offer to our own waiter that has left is a holder", one(abandoned, "; !ok || ", "; true || !ok || "),
		check{locktest, "TestAnOfferToAWaiterThatHasLeftIsNoHolderForItsOwnPool", "its own waiter is in the way"}},
	{"abandoned: a reader's refused release counts", one("internal/protocol/readers.lua", "string.byte(token) == READER_BYTE and (before", "false and (before"),
		check{locktest, "TestAReadLockIsReleasedOnceItsServerTakesWritesAgain", "the refusal is hidden"}},
	{"abandoned: a missed release waits", one("internal/node/undo.go", "now.Add(retryIn)", "now.Add(undoRetry)"),
		check{locktest, "TestAnAbandonedKeyIsGoneForOthersAsSoonAsItsServerAnswers", "the release is late"}},
	{"abandoned: a semaphore trusts its scan", one("permits.go", "range s.abandoned() {", "range s.abandoned()[:0] {"),
		check{locktest, "TestAPermitThatItsOwnPoolHasAbandonedIsFree", "the semaphore looks full"}},
	{"abandoned: a scan takes an offer to our own waiter that has left for a holder", one("internal/permit/scan.go", "a.TTLs[permit] = 0", ""),
		check{locktest, "TestAPermitThatIsOfferedToAWaiterThatHasLeftIsFreeForItsOwnPool", "the semaphore looks full"}},
	{"abandoned: the keys of several attempts are a holder", one("internal/lease/splitvote.go", "return c.old > 0 &&", "return false &&"),
		check{locktest, "TestKeysOfWhichNobodyHasAMajorityAreNoHolder", "nobody has the lock"}},
	{"abandoned: the callers that it has refused refuse its retry", one("refusal.go", "c.doubtUntil == 0 ||", "true ||"),
		check{locktest, "TestACallWhoseAttemptHasTimedOutIsRefusedOnlyByAHolder", "nobody reports the failure"}},
	{"abandoned: a timeout doubts refusals for ever", one("refusal.go", " || p.clock.Mono() > c.doubtUntil", ""),
		check{locktest, "TestATimeoutDoubtsOnlyTheRefusalOfItsOwnCallAndOnlyForAMoment", "the stall is long past"}},
	{"abandoned: the first denials decide", one("internal/lease/round.go", "&& r.awaitsHolder():", "&& false:"),
		check{locktest, "TestKeysOfWhichNobodyHasAMajorityAreNoHolder", "nobody has the lock"}},
}
