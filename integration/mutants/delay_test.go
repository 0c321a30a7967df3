package mutants

var roundTimesOut = one("internal/lease/round.go", "max(2*r.Timeout, min(r.Acquisition.proof.TTL, longestBackstop))", "r.Timeout")

var delayMutants = []mutant{
	{"own delay: a round times out before its answers are read", roundTimesOut,
		check{locktest, "TestAnAnswerThatHasArrivedIsNoTimeout", "the node is blamed"}},
	{"own delay: it excuses silence for ever",
		one("internal/overtime/overtime.go", "turns == 0 ||", "turns == -20 ||"),
		check{locktest, "TestABusyProcessStillNoticesSilence", "silence is excused"}},
	{"own delay: a slow connection is replaced before its first use",
		one("internal/node/link.go", "l.used(now.Boot)", ""),
		check{locktest, "TestABusyProcessConnectsBeyondTheDialTimeout", "the node is blamed"}},
}

var simulatedDelayMutants = []mutant{
	{"simulated: own delay: a round times out before its answers are read", roundTimesOut,
		check{"integration/sim", simScenario + "late-reader", "no answer within"}},
}

var initMutants = []mutant{
	{"init: a repeat ends the wait after a restart",
		one("internal/manage/init.go", "slices.ContainsFunc(found, server.wasUsed)", "false"),
		check{"integration/suites/command", "TestARepeatedInitEndsNoWait", "grants locks as soon as"}},
	{"init: a lock without a prefix is overlooked",
		one("internal/manage/init.go", "isToken || value", "isToken && value"),
		check{"integration/suites/command", "TestWithoutAPrefixOtherDataIsNoLock", "ExitIncomplete"}},
}
