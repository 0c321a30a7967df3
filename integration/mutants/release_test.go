package mutants

const (
	ledger       = "internal/node/ledger.go"
	onLeftServer = "a key stays on the server that its node has left"
)

// releaseMutants edit the rules for which servers get a release, and what their answers prove.
var releaseMutants = []mutant{
	{"release: a denial rules out earlier keys",
		one("internal/lease/grant.go", "g.keys = keysUnproven", "g.keys, g.everHeld = keysUnproven, false"),
		check{locktest, "TestAReaderIsReleasedWhereItsAcquireWasDeniedAfterItsRenewal", "the reader's key stays"}},
	{"release: a server that has changed hides a loss",
		one("internal/lease/answer.go", "a.env.Servers.HasMoved(i, r.epoch)", "own.server != v.Server"),
		check{locktest, "TestUnlockCountsAMissingKeyOnAServerThatHasChanged", "lock lost"}},
	{"release: its second copy shows a loss",
		one("internal/lease/answer.go", "v.Absent = false", ""),
		check{locktest, "TestAReleaseThatReachesAServerUnderTwoNamesShowsNoLoss", "a majority had the key"}},
	{"release: a server's new node is not asked",
		one("internal/lease/release.go", "!a.env.Servers.HasMoved(i, a.epoch)", "true"),
		check{locktest, "TestANodeThatGetsAServerWithTheKeyShowsNoLoss", "a majority had the key"}},
	{"release: every node is asked",
		one("internal/lease/release.go", "if g.mayHold() && !a.outcome.keysStay {", "if update.WasHeld || g.mayHold() {"),
		check{locktest, "TestReleasesDoNotPileUpBeforeASlowNode", "its queue grows"}},
	{"release: a server without a node is owed nothing",
		one(ledger, "(a.isAway() || a.joined > released)", "a.joined > released"),
		check{locktest, "TestALockRemembersAServerThatHasNoNodeForAMoment/Unlock comes first", "left behind"}},
	{"release: a server that moves during it is owed nothing",
		one(ledger, "(a.isAway() || a.joined > released)", "a.isAway()"),
		check{locktest, "TestAReleaseFollowsAServerThatLeavesItsNode", "require.Empty"}},
	{"release: an undo list does not follow its server",
		one(ledger, "a.node.exportUndos(&a.owed, a.node == n)", ""),
		check{locktest, "TestPendingReleasesStayWithAServerThatItsNodeHasLeft", onLeftServer}},
	{"release: what a server is owed is not counted",
		one(ledger, "pending += a.owed.len()", ""),
		check{locktest, "TestStatsAndCloseCountWhatAMisnamedServerIsOwed", "Nodes[0].UndoPending"}},
}

var simulatedReleaseMutants = []mutant{
	simulated("release: a denial rules out earlier keys", "overtaken-reader", "left behind"),
	simulated("release: a server that has changed hides a loss", "loss-under-new-names", "hidden loss"),
}
