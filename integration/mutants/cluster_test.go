package mutants

import "slices"

const (
	slotRules  = "internal/voters/slot.go"
	slotMaster = "internal/voters/slot_master.go"
	slotCensus = "internal/cluster/census.go"
)

// The edits that the simulator must notice as well.
var (
	migrationUnseen    = one(slotRules, "migrating: seen.IsMigrating(slot.Number)", "migrating: false")
	tryAgainIgnored    = one("internal/voters/slot_steps.go", "if why == reasonMigrating {", "if false {")
	noWitnessesToCount = one(slotRules, "return len(ci.masters) / 2", "return 0")
	namedForGood       = one(slotMaster, "term.Left(s.cfg.Failover,", "term.Left(clock.Forever,")
	fewWitnessesToWait = one(slotRules, "return (len(ci.masters) + 1) / 2", "return len(ci.masters) / 2")
)

// clusterMutants edit the rules for a hash slot's vote. Each lets a lock have two owners.
var clusterMutants = []mutant{
	{"cluster: an inspection ignores a migration",
		migrationUnseen,
		secondOwner("TestAnAbandonedMigrationThatAnInspectionSawCostsTheVote")},
	{"cluster: TRYAGAIN is no sign of a migration",
		tryAgainIgnored,
		secondOwner("TestAnAbandonedMigrationThatOnlyARequestSawCostsTheVote")},
	{"cluster: the marker is not voided during a migration",
		one(slotMaster, "due := s.migration.seen &&", "due := false &&"),
		secondOwner("TestAnAbandonedMigrationCostsTheVoteAfterItsOnlyWitnessHasExited")},
	{"cluster: a master counts on its own word",
		noWitnessesToCount,
		secondOwner("TestAReplacedMasterThatReadsOldPongsAfterAFreezeHasNoVote")},
	{"cluster: a census counts for longer than F",
		namedForGood,
		secondOwner("TestAMasterThatIsCutOffCountsForFAtMost")},
	{"cluster: a replaced master is a witness",
		one(slotRules, " && slices.Contains(ci.masters, id)", ` && id != ""`),
		check{"internal/voters", "TestOnlyMastersThatTheOwnerKnowsAreWitnesses", "a replaced master"}},
	{"cluster: a wait begins without witnesses",
		one(slotRules, "need = ci.witnessesToBeginDelay()", "need = 0"),
		secondOwner("TestAReplicaThatTookOverWhileCutOffBeginsItsWaitWhenItIsKnown/one process")},
	{"cluster: a wait begins with half of the witnesses",
		fewWitnessesToWait,
		secondOwner("TestATakeoverThatReachesOnlyOneOtherMasterGetsNoVote/one process")},
	{"cluster: a master that wins its slot back keeps its vote",
		returnUnseen,
		secondOwner("TestAMasterThatWinsItsSlotBackWaitsAnewIfAClientSawIt/one process")},
	{"cluster: further slots vote without the first",
		one(permission, "sc.authors.count(ownVote) > 0", "true"),
		secondOwner("TestThreeVotesAreNotFoundedBesideOneWhoseSlotIsOutOfReach")},
	{"cluster: a nonce on the first slot lets further ones vote",
		one(permission, "sc.authors.count(ownVote) > 0", "sc.authors.count(ownVote) > 0 || sc.authors[0].kind == ownNonce"),
		secondOwner("TestANonceOnTheFirstSlotDoesNotFoundThreeVotes")},
	{"cluster: a pool in use follows the first seed that answers after an outage",
		one(slotCensus, "c.members, c.inUse = membersOf(others[0].directory), false", "c.members = membersOf(others[0].directory)"),
		secondOwner("TestAQuickSeedOfAnotherClusterDoesNotOutrunTheOthersAfterAnOutage/in use")},
	{"cluster: a seed that has failed once is not awaited",
		one(slotCensus, "s.busy && s.report == nil", "s.busy && s.report == nil && s.err == nil"),
		secondOwner("TestAQuickSeedOfAnotherClusterDoesNotOutrunTheOthersAfterAnOutage/new")},
	{"cluster: an idle pool believes the masters that it knew",
		one(slotCensus, "s.report.arrived < before", "false"),
		secondOwner("TestMastersThatHaveLeftAndFormedAClusterDoNotLeadAnIdlePoolThere/no seed")},
	{"cluster: an idle pool follows the first seed that answers",
		one(slotCensus, "dropped && !c.hasReport(before)", "dropped && false"),
		secondOwner("TestMastersThatHaveLeftAndFormedAClusterDoNotLeadAnIdlePoolThere/one seed of three")},
	{"cluster: a witness does not age during a suspension",
		one(slotMaster, "clock.Elapsed(at, r.seen) > r.slack", "r.seen.Mono.Sub(at.Mono) > r.slack"),
		check{locktest, "TestAWitnessFromBeforeASuspensionBeginsNoWait", "may still count"}},
}

func secondOwner(test string) check { return check{locktest, test, "two owners"} }

var simulatedClusterMutants = []mutant{
	{"simulated: cluster: a migration keeps the vote", slices.Concat(migrationUnseen, tryAgainIgnored), simulatedOwner("abandoned-migration")},
	{"simulated: cluster: a master counts on its own word", noWitnessesToCount, simulatedOwner("master-cut-off")},
	{"simulated: cluster: a census counts for longer than F", namedForGood, simulatedOwner("master-cut-off")},
	{"simulated: cluster: a wait begins with half of the witnesses", fewWitnessesToWait, simulatedOwner("partial-takeover")},
}

func simulatedOwner(scenario string) check {
	return check{"integration/sim", simScenario + scenario, "two owners"}
}
