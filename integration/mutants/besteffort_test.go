package mutants

const (
	refusesBestEffort = "TestAGuardedKeyspaceRefusesBestEffort/"
	gotIn             = "best effort has got into a guarded keyspace"
)

// bestEffortMutants mix clients with and without a restart guard, or let a command shut the latter out.
var bestEffortMutants = []mutant{
	{"best effort: any nonce yields",
		lua("state", "[1] == GUARD_TENTATIVE", "[1]"),
		check{locktest, refusesBestEffort + "a service waits", gotIn}},
	{"best effort: a vote yields",
		lua("state", "string.find(marker, NEW_PATTERN) and ", ""),
		check{locktest, refusesBestEffort + "an earlier release has ended a command's wait", gotIn}},
	{"best effort: a command forgets the guard that it has seen",
		one(founding, "return o.guard == protocol.GuardOn })", "return false })"),
		check{locktest, refusesBestEffort + "a command waits after a flush", gotIn}},
	{"best effort: a guessed guard does not yield",
		lua("state", "[1] == GUARD_TENTATIVE", "[1] == GUARD_OFF"),
		check{locktest, "TestACommandOnEmptyServersDoesNotShutBestEffortOut", "its clients have agreed on"}},
}

var simulatedBestEffortMutants = []mutant{
	simulated("best effort: a guessed guard does not yield", "best-effort", "best effort, after event"),
}
