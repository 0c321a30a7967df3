package mutants

const (
	seedTest = "TestARunningPoolFollowsItsSeedWhileTheOldClusterRuns"
	keptTest = "TestACensusKeepsItsConnectionsWhileThePoolIsActive"
)

var (
	staysInOldCluster  = one("internal/node/census.go", "!c.cluster.IsMember(id)", "false")
	seedStaysConnected = one("internal/cluster/cluster.go", "err == nil && l.census.mayStayConnected(s, &r)", "err == nil")
)

// censusMutants edit how a pool finds a cluster's masters.
var censusMutants = []mutant{
	{"census: a node stays in the cluster that its seed has left", // a lookup would move it, too
		append(one("internal/node/lookup.go", "l.isSlot && now < l.next", "l.isSlot"), staysInOldCluster...),
		check{locktest, seedTest, "other masters"}},
	{"census: a seed's name is not dialed again", seedStaysConnected, secondOwner(seedTest)},
	{"census: an idle pool keeps its connections",
		one("internal/node/dial/idleconns.go", "AfterFunc(keepUnused,", "AfterFunc(time.Hour,"),
		check{locktest, keptTest, "connections of an idle pool"}},
	{"census: a dead connection is not replaced at once",
		one("internal/node/dial/census.go", "Jitter(replaceSilentAfter)+c.setUp", "time.Minute"),
		check{locktest, "TestCensusConnectionsThatAFirewallDropsFailNoCall", "other masters"}},
}

var simulatedCensusMutants = []mutant{
	{"simulated: census: a seed's name is not dialed again", seedStaysConnected, simulatedOwner("seed-moves")},
}
