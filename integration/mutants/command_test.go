package mutants

// commandMutants edit redlock run. Their tests take real time, and need Linux.
//
// Never mutate the code that decides which processes belong to a job: such a mutant would kill other processes of the machine.
var commandMutants = append([]mutant{
	{"other process groups of the job get no signal",
		one("internal/cli/run/job_unix.go", "cmp.Or(err, p.signal(s))", "cmp.Or(err, nil)"),
		check{"internal/cli/run", "TestEveryProcessGroupOfTheJobEndsByTheDeadline/run", "outlived its lock"}},
	{"the watcher ignores the deadline",
		one("internal/cli/run/watcher_unix.go", "go w.killWhenDue(order.KillAt)", ""),
		check{"internal/cli/run", "TestTheJobOfAStoppedRedlockEndsByTheDeadline/run", "outlived its lock"}},
	{"a full stderr delays the job's signal",
		one("internal/cli/run/runner.go", "r.log.Detach()", ""),
		check{"internal/cli/run", "TestAFullStderrDelaysNoSignal/run", `expected: "terminated"`}},
	{"a job that never started leaves its minimum hold",
		one("internal/cli/run/abandon.go", "lock != nil && r.minHold > r.ttl", "false"),
		check{"internal/cli/run", "TestAJobThatCannotStartLeavesNoLongHold", "Should be zero"}},
}, readyMutants...)
