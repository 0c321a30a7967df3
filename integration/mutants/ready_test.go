package mutants

// readyMutants make Pool.Ready and redlock ready say yes too early.
var readyMutants = []mutant{
	{"Ready believes what the pool saw earlier",
		one("health.go", "case !node.IsVote(answer):", "case !node.IsVote(answer) && !q.voters.Votes(i):"),
		check{command, "TestReadyAsksOneNodeOrAll", "expected: 1"}},
	{"Ready ignores a quarantine",
		one("health.go", "bar <= 0 && q.voters.Quarantine() <= 0", "bar <= 0"),
		check{locktest, "TestReadyWaitsForAQuarantine", "ready too early"}},
	{"Ready ignores that our clock was wrong",
		one("health.go", "bar := q.voters.OwnClockPause()", "bar := time.Duration(0)"),
		check{locktest, "TestReadyWaitsWhileOurOwnClockBarsLocks", "ready too early"}},
	{"Ready trusts a stamp on the only node's machine",
		one("health.go", "q.voters.IgnoreStamps()", ""),
		check{locktest, "TestAProbeOfASingleNodeTrustsNoStamp", "ready too early"}},
	{"Ready accepts the vote of another node's server",
		one("health.go", "why = q.nodes.All[i].Namesake()", ""),
		check{locktest, "TestAProbeRefusesANameThatLeadsToAnotherNodesServer", "ready too early"}},
}
