package mutants

var connectionsOfEachClient = one("internal/sentinel/sentinel.go", "cmp.Or(shared, own)", "cmp.Or(own, shared)")

var clientMutants = []mutant{
	{"clients: a later client may have another database",
		one("internal/target/source.go", " && d.db == first.db", ""),
		check{locktest, "TestAClientThatLeadsElsewhereIsRefused/database", "the node has connected"}},
	{"clients: a later client may have another address",
		one("internal/target/source.go", "len(d.names) == 0 ||", "true ||"),
		check{locktest, "TestAClientThatLeadsElsewhereIsRefused/address", "the node has connected"}},
	{"clients: a later client may be of another kind",
		one("internal/target/source.go", "d.kind == first.kind && ", ""),
		check{locktest, "TestAClientThatLeadsElsewhereIsRefused/no poll", "the node has connected"}},
	{"clients: a poll leaves the connections of a replaced client", connectionsOfEachClient,
		check{locktest, "TestAPoolLeavesAMasterWhoseSuccessorItCannotReach/replaced our failover", "two owners"}},
	{"clients: a lookup needs the current client",
		one("internal/node/dial/dialer.go", "d.latestRoute", "d.currentRoute"),
		check{locktest, "TestAFaultyClientFuncKeepsNoPoolWithAReplacedMaster/plain/fails", "two owners"}},
}
