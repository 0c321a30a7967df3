package mutants

// commandMutants edit redlock run. Their tests take real time, and need Linux.
//
// Never mutate the code that decides which processes belong to a job: such a mutant would kill other processes of the machine.
var commandMutants = []mutant{
	{"other process groups of the job get no signal",
		one("cmd/redlock/job_unix.go", "cmp.Or(err, p.signal(s))", "cmp.Or(err, nil)"),
		check{"cmd/redlock", "TestEveryProcessGroupOfTheJobEndsByTheDeadline/run", "outlived its lock"}},
	{"the watcher ignores the deadline",
		one("cmd/redlock/watcher_unix.go", "go w.killWhenDue(order.KillAt)", ""),
		check{"cmd/redlock", "TestTheJobOfAStoppedRedlockEndsByTheDeadline/run", "outlived its lock"}},
	{"a full stderr delays the job's signal",
		one("cmd/redlock/run.go", "r.log.detach()", ""),
		check{"cmd/redlock", "TestAFullStderrDelaysNoSignal/run", `expected: "terminated"`}},
}
