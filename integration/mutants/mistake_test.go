package mutants

const (
	refusedFounder = "TestAFounderWithoutAQuorumChangesNothing/"
	leavesAlone    = "TestACommandLeavesServicesWithoutAGuardAlone/"
	commandHeals   = "TestACommandHealsAKeyspaceThatHadAGuard/"
)

// mistakeMutants let an operator's mistake change the servers, or take a healthy keyspace for such
// a mistake.
var mistakeMutants = []mutant{
	{"mistake: a founder needs no quorum",
		one(permission, "able < sc.cfg.Need", "able < 1"),
		check{locktest, refusedFounder + "after init/one server three times", "a refused pool wrote a marker"}},
	{"mistake: a majority founds for a larger quorum",
		one(permission, "able < sc.cfg.Need", "able < sc.cfg.majority"),
		check{locktest, "TestAFounderThatLosesItsQuorumGivesNoVote", "shut out for good"}},
	{"mistake: a founder counts unfit servers",
		one(permission, " && author.kind == foreignNonce && author.fit", " && author.kind != damaged"),
		check{locktest, refusedFounder + "after init/the others evict", "a refused pool wrote a marker"}},
	{"mistake: a founder takes a node over without a quorum",
		one(permission, "case sc.bootstrapLacksQuorumLocked(i):", "case false:"),
		check{locktest, refusedFounder + "during its wait/the others are down", "a refused pool wrote a marker"}},
	{"mistake: a refused founder writes a roster",
		one(permission, "return p.action == awaitOthers || p.action == keepOut", "return false"),
		check{locktest, refusedFounder + "after init/it needs all nodes", "a refused pool wrote a marker"}},
	{"mistake: a quorum grants while other clients may take a cleared node",
		one(gate, "author.kind == clearedForUs &&", "false && author.kind == clearedForUs &&"),
		check{"internal/voters", "TestAQuorumWaitsForOurVoteOnANodeThatInitHasCleared", "may get that node first"}},
	{"mistake: a command turns the guard on",
		one(permission, "sc.authors[i], sc.authors.bestEffortUse()", "sc.authors[i], (*BestEffortUse)(nil)"),
		check{locktest, leavesAlone + "new servers", "the command has changed the servers"}},
	{"mistake: counters alone show no client",
		lua("guard", "if counters[i] then", "if false then"),
		check{locktest, leavesAlone + "an earlier release", "the command has changed the servers"}},
	{"mistake: a client without a guard does not say so",
		lua("state", "if guard then", "if guard == GUARD_ON then"),
		check{locktest, leavesAlone + "the guard was turned off", "the command has changed the servers"}},
	{"mistake: a renewal on an empty server looks unguarded",
		lua("state", "if guard then", "if guard == GUARD_OFF then"),
		check{locktest, commandHeals + "a renewal on empty servers", "not healed"}},
	{"mistake: a stamp shows no guard",
		lua("guard", "stamp or note == ''", "note == ''"),
		check{locktest, commandHeals + "HDEL after an earlier release", "not healed"}},
	{"mistake: init erases the trace of a guard",
		one("internal/protocol/marker_state.go", " || m.From.Guard == GuardOn", ""),
		check{locktest, commandHeals + "HDEL between two runs of init", "not healed"}},
	{"mistake: one node makes a keyspace unguarded",
		one("internal/voters/settings_unguarded.go", "off > n/2", "off > 0"),
		check{locktest, commandHeals + "a stray client on a minority", "not healed"}},
	{"mistake: a command forgets that it has seen a guard",
		one("internal/voters/settings.go", "sc.authors[i].guard == protocol.GuardOn", "false"),
		check{locktest, commandHeals + "a stray client beside a running command", "not healed"}},
	{"mistake: Garnet votes without a guard",
		one("internal/voters/inspection.go", " && got.server.Fault != serverinfo.Garnet", ""),
		check{locktest, "TestNoOptionLetsGarnetVote/no guard", "it is Garnet"}},
}

var simulatedMistakeMutants = []mutant{
	simulated("mistake: a founder needs no quorum", "founder-without-quorum", "other settings are not refused"),
	simulated("mistake: a command turns the guard on", "assumed-guard", "other settings are not refused"),
}
