package mutants

// readyMutants make Pool.Ready and redlock ready say yes too early.
var readyMutants = []mutant{
	{"Ready believes what the pool saw earlier",
		one("health.go", "case !node.IsVote(answer):", "case !node.IsVote(answer) && !p.voters.Votes(i):"),
		check{command, "TestReadyAsksOneNodeOrAll", "expected: 1"}},
	{"Ready ignores a quarantine",
		one("health.go", "clockPause <= 0 && p.voters.Quarantine() <= 0", "clockPause <= 0"),
		check{locktest, "TestReadyWaitsForAQuarantine", "ready too early"}},
	{"Ready ignores that our clock was wrong",
		one("health.go", "clockPause := p.voters.OwnClockPause()", "clockPause := time.Duration(0)"),
		check{locktest, "TestReadyWaitsWhileOurOwnClockBarsLocks", "ready too early"}},
	{"Ready trusts a stamp on the only node's machine",
		one("health.go", "p.voters.IgnoreStamps()", ""),
		check{locktest, "TestAProbeOfASingleNodeTrustsNoStamp", "ready too early"}},
	{"Ready accepts the vote of another node's server",
		one("health.go", "why = p.nodes.All[i].Namesake()", ""),
		check{locktest, "TestAProbeRefusesANameThatLeadsToAnotherNodesServer", "ready too early"}},
}
