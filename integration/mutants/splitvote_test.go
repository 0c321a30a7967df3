package mutants

// splitVoteMutants edit how simultaneous calls that do not wait find a winner.
var splitVoteMutants = []mutant{
	{"a limited wait returns a lock that expired after its vote",
		one("redlock.go", "t.LongLease == 0 && !over", "t.LongLease == 0"),
		check{locktest, "TestTheWinnerOfASplitVoteGetsNoLockThatExpiredWhileItWaited", "require.ErrorContains"}},
	{"a split vote is final",
		one("internal/lease/splitvote.go", "case c.rivals == 0 || c.largest >= c.need:", "case c.rivals >= 0:"),
		check{locktest, "TestASplitVoteHasOneWinnerHoweverShortItsWork", "winners"}},
	{"the winner of a split vote returns at once",
		one("try.go", "\t\t\tt.awaitFollowers(ctx, a)\n", ""),
		check{locktest, "TestASplitVoteHasOneWinnerHoweverShortItsWork", "winners"}},
	{"a split vote waits for slow nodes",
		one("internal/lease/round.go", "!r.limited && t.granted", "false && t.granted"),
		check{locktest, "TestASlowMinorityDoesNotDelayASplitVote", "the slow nodes set the pace"}},
	{"an unresolved split vote is ErrHeld",
		one("try.go", "if failed.verdict == ErrHeld {", "if false {"),
		check{locktest, "TestASplitVoteThatIsCutShortIsNotErrHeld", "no quorum"}},
}
