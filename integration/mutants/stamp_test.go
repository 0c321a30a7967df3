package mutants

const (
	stampText  = "internal/protocol/marker_stamp.go"
	stampRules = "internal/voters/delay_stamp.go"
	stampSteps = "internal/voters/delay.go"
	cutShort   = "the wait was cut short"
)

// stampMutants edit how a wait is counted across processes.
var stampMutants = []mutant{
	{"a stamp counts for any nonce",
		one(stampText, " || text != w.Format(s)", ""),
		check{locktest, "TestAStampThatDoesNotCountGivesTheFullWait/another nonce", cutShort}},
	{"a stamp's times have no checksum",
		one(stampText, "nil, text, w.Nonce", "nil, w.Nonce"),
		check{locktest, "TestAStampThatDoesNotCountGivesTheFullWait/a wrong digit", cutShort}},
	{"a stamp counts in any run",
		one(stampText, "w.Run, w.By", "w.By"),
		check{locktest, "TestAStampThatOldDataBringsBackDoesNotCount/a foreign nonce", cutShort}},
	{"a stamp has a time from before its nonce",
		one(stampSteps, "stamps[forSeat].Val()\n", "stamps[forSeat].Val()\n	lacking = d.times.lacking(d.node)\n"),
		check{"internal/voters", "TestATimeCountsOnlyForNoncesThatWereSeenBeforeItWasAskedFor", "a time from before the nonce"}},
	{"one node's clock is enough for a stamp",
		one(stampRules, "len(nodes)/2 + 1", "1"),
		check{"internal/voters", "TestAServerThatChangesItsNameLendsItsClockOnce", "one clock is a majority"}},
	{"a stamp has the earliest time",
		one(stampRules, "Nodes: now.latest", "Nodes: now.earliest"),
		check{locktest, "TestOneMachinesClockShortensNoWait/a node and the client/late, then right", cutShort}},
	{"a stamp ages by the latest time",
		one(stampRules, "max(0, now.earliest)", "now.latest"),
		check{locktest, "TestOneMachinesClockShortensNoWait/a node and the client/right, then ahead", cutShort}},
	{"a stamp ages by the nodes' clocks alone",
		one(stampRules, ", now.client-then.Client)", ")"),
		check{locktest, "TestOneMachinesClockShortensNoWait/all nodes/right, then ahead", cutShort}},
	{"a stamp allows for no skew",
		one(stampRules, "micros-skew", "micros"),
		check{locktest, "TestALaterProcessWaitsForTheRestAndSaysSo", "the rest, and the skew"}},
	{"a stamp from the future stays",
		one(stampRules, " || then.Nodes > now.latest+skew", ""),
		check{locktest, "TestOneMachinesClockShortensNoWait/all nodes/ahead, then right", "not healed"}},
	{"a stamp's age passes to the next nonce",
		one(stampSteps, "stampProgress{watch: what}", "stampProgress{watch: what, credit: s.credit}"),
		check{locktest, "TestTheAgeOfANonceDoesNotPassToTheNextOne/a flush", cutShort}},
	{"a founder's stamp outlasts a foreign marker",
		one(permission, "return eraseStamp", "return leaveStamp"),
		check{locktest, "TestAForeignMarkerThatOneProcessSawMakesTheNextOneWait", cutShort}},
	{"a stamped node votes before the others' counters are heard",
		one("internal/voters/counters.go", " && cc.table.allHeardLocked(i)", ""),
		check{locktest, "TestANewProcessHealsWithTheCountersOfNodesThatItHasYetToHear", "a fence fell"}},
	{"an acquire does not wait for stamps",
		one(gate, "> 0) && g.isRecoveringLocked()", "> 0) && false"),
		check{locktest, "TestARestartOfAllNodesCostsShortLivedClientsOneRun/a minority hangs/3 nodes/0s apart", "refused runs"}},
	{"Close does not wait for stamps",
		one("internal/voters/voters.go", "if !vs.Gate.Started() ||", "if true ||"),
		check{locktest, "TestShortLivedClientsHealAMinorityOnTheirWayOut", "not healed"}},
}
