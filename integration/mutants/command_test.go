package mutants

const command = "integration/suites/command"

// commandMutants edit redlock run. Their tests take real time, and need Linux.
//
// Never mutate the code that decides which processes belong to a job: such a mutant would kill other processes of the machine.
var commandMutants = append([]mutant{
	{"other process groups of the job get no signal",
		one("internal/cli/run/job_unix.go", "cmp.Or(err, p.signal(s))", "cmp.Or(err, nil)"),
		check{command, "TestEveryProcessGroupOfTheJobEndsByTheDeadline/run", "outlived its lock"}},
	{"the watcher ignores the deadline",
		one("internal/cli/run/watcher_unix.go", "go w.killWhenDue(order.KillAt)", ""),
		check{command, "TestTheJobOfAStoppedRedlockEndsByTheDeadline/run", "outlived its lock"}},
	{"a full stderr delays the job's signal",
		one("internal/cli/run/runner.go", "r.log.Detach()", ""),
		check{command, "TestAFullStderrDelaysNoSignal/run", `expected: "terminated"`}},
	{"a job that never started leaves its minimum hold",
		one("internal/cli/run/abandon.go", "lock != nil && r.minHold > r.ttl", "false"),
		check{command, "TestAJobThatCannotStartLeavesNoLongHold", "Should be zero"}},
	{"--once stores its hold after the job",
		one("internal/cli/run/flags.go", "redlock.WithOnce(f.once)", "redlock.WithMinHold(f.once)"),
		check{command, "TestOnceSurvivesEveryEndOfRedlock/killed", "could run the job again"}},
	{"--once may wait for a holder",
		one("internal/cli/run/flags.go", "f.onceGiven && f.wait > 0", "false"),
		check{"internal/cli/run", "TestImpossibleDurationsAreRefused", "An error is expected"}},
	{"--single-child forwards signals to the group",
		one("internal/cli/run/signals.go", "r.singleChild && !isJobControl(sig)", "false"),
		check{command, "TestWithSingleChildATaskOutlastsTerm/run", "task was signalled"}},
	{"--single-child sends the TERM before a deadline to the whole job",
		one("internal/cli/run/supervisor.go", "s.routing.isDirect(syscall.SIGTERM)", "false"),
		check{command, "TestWithSingleChildTheGraceIsTheCommandsAndKillEndsAll/run", "TERM to"}},
	{"a reload signal reaches the leader's children",
		one("internal/cli/run/signals.go", "r.reloads && slices.Contains(reloadSignals, sig)", "false"),
		check{command, "TestAReloadSignalOnAllHostsHarmsNothing", "task was signalled"}},
	{"a reload signal ends a standby",
		one("internal/cli/run/campaign.go", "!slices.Contains(reloadSignals, sig)", "true"),
		check{command, "TestAReloadSignalOnAllHostsHarmsNothing", "the standby has exited"}},
	{"the command's lock has no grace",
		one("internal/cli/run/flags.go", "redlock.WithGrace(f.grace)", "redlock.WithGrace(0)"),
		check{command, "TestACommandIsNotStartedInItsGrace", "not started"}},
	{"a suspended machine waits for the timer of the grace",
		one("internal/cli/run/supervisor.go", "lock.Err() != nil || lock.Context().Err() != nil", "lock.Context().Err() != nil"),
		check{"internal/cli/run", "TestASuspendedMachineNoticesTheGraceAtOnce", "require.True(t, isEnding(lock))"}},
}, readyMutants...)
