package mutants

const (
	censusSplit = "internal/cluster/split.go"
	cutOffTest  = "TestTwoMastersThatAreCutOffTogetherAreNotEachOthersWitnesses"
	crashesTest = "TestWitnessesDoNotAbstainAfterOrdinaryCrashes"
	seedTest    = "TestARunningPoolFollowsItsSeedWhileTheOldClusterRuns"
	keptTest    = "TestACensusKeepsItsConnectionsWhileThePoolIsActive"
)

var (
	nobodyAbstains     = one("internal/cluster/report.go", "v.anySilent && maySplit(nodes)", "false")
	neverSucceeded     = one("internal/voters/slot.go", "seen.MayHaveSuccessor(nodes.Val())", "false")
	staysInOldCluster  = one("internal/node/lookup.go", "!n.cluster.IsMember(id)", "false")
	seedStaysConnected = one("internal/cluster/cluster.go", "err == nil && l.census.mayStayConnected(s, &r)", "err == nil")
)

// censusMutants edit how a pool finds a cluster's masters, and which of them are witnesses.
var censusMutants = []mutant{
	{"census: masters that are cut off together are witnesses", nobodyAbstains, secondOwner(cutOffTest + "/15s")},
	{"census: a replaced master that is silent is taken for dead",
		one(censusSplit, `case r.has("handshake"):`, "default:"),
		check{"internal/cluster", "TestAWitnessAbstainsIfTheSilentServersMayBeACluster", "a replaced master"}},
	{"census: a server is silent only once it is flagged",
		one("internal/cluster/row.go", `r.pingSent != "0"`, `strings.Contains(r.flags, "fail")`),
		check{"internal/cluster", "TestAWitnessAbstainsIfTheSilentServersMayBeACluster", "two masters alone"}},
	{"census: witnesses abstain when a zone fails",
		one(censusSplit, "if !heard[shard] {", "if silent[shard] {"),
		check{locktest, crashesTest, "is not less than"}},
	{"census: witnesses abstain when a shard fails",
		one(censusSplit, "> (len(masters)+1)/2", "> len(masters)/2"),
		check{locktest, crashesTest, "is not less than"}},
	{"census: a witness's failover brings a replaced master back", neverSucceeded,
		secondOwner("TestAWitnessThatFailsOverDoesNotBringAReplacedMasterBack/election")},
	{"census: a node stays in the cluster that its seed has left", staysInOldCluster, check{locktest, seedTest, "other masters"}},
	{"census: a seed's name is not dialed again", seedStaysConnected, secondOwner(seedTest)},
	{"census: an idle pool keeps its connections",
		one("internal/node/dial/idleconns.go", "AfterFunc(keepUnused,", "AfterFunc(time.Hour,"),
		check{locktest, keptTest, "connections of an idle pool"}},
	{"census: a dead connection is not replaced at once",
		one("internal/node/dial/census.go", "t.patience+c.setUp", "time.Minute"),
		check{locktest, "TestCensusConnectionsThatAFirewallDropsFailNoCall", "other masters"}},
}

var simulatedCensusMutants = []mutant{
	{"simulated: census: masters that are cut off together are witnesses", nobodyAbstains, simulatedOwner("two-masters-cut-off")},
	{"simulated: census: a witness's failover brings a replaced master back", neverSucceeded, simulatedOwner("witness-fails-over")},
	{"simulated: census: a seed's name is not dialed again", seedStaysConnected, simulatedOwner("seed-moves")},
}
