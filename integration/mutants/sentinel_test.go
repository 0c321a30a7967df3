package mutants

var (
	onlyNamesLookedUp = one("internal/node/lookup.go", "if l.isDue(now) &&", "if l.isDue(now) && l.identity.name[0] > '9' &&")
	nearestSentinel   = one("internal/sentinel/sentinel.go", "Add(g.DialTimeout/2)", "Add(50*time.Millisecond)")
)

var sentinelMutants = []mutant{
	{"lookup: an IP address is never dialled again", onlyNamesLookedUp,
		check{locktest, "TestEveryKindOfNodeLeavesAMasterThatWasNotDemoted/plain", "two owners"}},
	{"lookup: a failure costs a whole pause",
		one("internal/node/lookup.go", "min(l.pause, lookUpAfterFailure)", "l.pause"),
		check{locktest, "TestAFailedLookupIsRepeatedWithinF", "voted for too long"}},
	{"lookup: a finder's old master stays until the new one is reached",
		one("internal/node/dial/finder.go", "d.cfg.MasterMoved()", ""),
		check{locktest, "TestAPoolLeavesAMasterWhoseSuccessorItCannotReach/ClusterSlots", "two owners"}},
	{"sentinel: the nearest decides", nearestSentinel,
		check{locktest, "TestANearStaleSentinelMakesNoSecondOwner/60ms", "two owners"}},
	{"sentinel: one that is cut off counts",
		one("internal/sentinel/view.go", "v.silent > v.heard && v.lacksReplica", "false"),
		check{locktest, "TestAPoolLeavesAMasterThatIsCutOffWithAMinorityOfSentinels", "two owners"}},
	{"sentinel: the old master stays until the new one is reached",
		one("internal/sentinel/connections.go", "cs.end()", ""),
		check{locktest, "TestAPoolLeavesAMasterWhoseSuccessorItCannotReach/Sentinel URL", "two owners"}},
	{"sentinel: epochs are ignored",
		one("internal/sentinel/poll.go", "cmp.Compare(a.epoch, b.epoch)", "0"),
		check{"internal/sentinel", "TestADialReachesTheMasterThatMostSentinelsName/one stale and one dead", "*dialled"}},
	{"sentinel: slow DNS uses up the wait for a majority",
		one("internal/sentinel/sentinel.go", " + dialtrace.TimeoutOf(ctx).DNSTime()", ""),
		check{"internal/sentinel", "TestSlowDNSDoesNotLetTheNearestSentinelDecide", "a stale Sentinel has decided alone"}},
	{"sentinel: a poll that is cut short decides",
		one("internal/sentinel/sentinel.go", "p.answered() && ctx.Err() == nil", "p.answered()"),
		check{"internal/sentinel", "TestAShortDialDoesNotSettleForTheNearestSentinel", "require.Empty"}},
}

var simulatedSentinelMutants = []mutant{
	{"simulated: lookup: an IP address is never dialled again", onlyNamesLookedUp,
		check{"integration/sim", simScenario + "virtual-ip", "a majority does not vouch"}},
	{"simulated: clients: a poll leaves the connections of a replaced client", connectionsOfEachClient,
		check{"integration/sim", simScenario + "replaced-client", "a majority does not vouch"}},
	{"simulated: sentinel: the nearest decides", nearestSentinel,
		check{"integration/sim", simScenario + "stale-sentinel", "a majority does not vouch"}},
}
