package main

import "slices"

// rosterModel is a setting, the faults that can happen in it, and the rule that is broken.
type rosterModel struct {
	clients          []rosterClient // the first list is A, B, C and so on
	vacant           rosterSet      // its servers that vote, but have no seat and no roster yet
	evicted          bool           // the second list had the seats before
	claims, restarts int8           // how many there may be; a record has room for 5 and 3
	restarting       rosterSet      // servers that may restart
	restored         rosterSet      // servers whose markers may get their votes from an old client or init
	timeouts         rosterSet      // servers whose fallback may go on without nodes that are alive
	anySeat          rosterSet      // servers that may claim any seat, and not only that of their position in the list
	cutOff           rosterSet      // servers that the holder does not reach
	flaw             rosterFlaw
}

// rosterFlaw is a broken rule. The run that has it says which.
type rosterFlaw int8

const (
	rosterSound rosterFlaw = iota
	rosterLimit            // no rule is broken, but the setting is beyond them
	rosterNoTerm
	rosterNoRetraction
	rosterByVote
	rosterNoWait
	rosterAnyStamp
	rosterOwnWitness
	rosterAnyWitness
	rosterAnyRun
	rosterNoCopy
	rosterContenderFallback
	rosterContenderWitness
	rosterBridgeUnclaimed
	rosterBridgeByView
	rosterForgetful
	rosterEmptyFounder
	rosterAnyVacancy
	rosterHighFounder
)

func (m rosterModel) run(name string, flaw rosterFlaw, says string) run {
	m.flaw = flaw
	return run{"roster/" + name, says, flaw != rosterSound, func(limit int) result { return explore(&m, limit) }}
}

func rosterLists(first, second string) []rosterClient {
	return []rosterClient{{list: rosterSetOf(first)}, {list: rosterSetOf(second)}}
}

func rosterRuns() []run {
	return slices.Concat(rosterRuleRuns(), rosterFoundingRuns(), rosterLimitRuns())
}

func rosterRuleRuns() []run {
	set, two := rosterSetOf, rosterLists("ABC", "ABD")
	lists := rosterModel{clients: two, claims: 4, restored: set("D")}
	restart := rosterModel{clients: two, claims: 2, restarts: 1, restarting: set("AC")}
	restarts := rosterModel{clients: two, claims: 2, restarts: 2, restarting: set("ACD")}
	seats := rosterModel{clients: two, claims: 2, restarts: 1, restarting: set("ABCD"), anySeat: set("ABCD")}
	five := rosterModel{clients: rosterLists("ABCDE", "ABCDF"), claims: 2, restarts: 1, restarting: set("AE"), cutOff: set("CD")}
	twoOfFive := rosterModel{clients: rosterLists("ABCDE", "ABCFG"), claims: 2, cutOff: set("BC")}
	contenders := twoOfFive
	contenders.evicted, contenders.timeouts = true, set("FG")
	return []run{
		lists.run("lists", rosterSound, "A, B, C beside A, B, D: C and D evict each other"),
		lists.run("no-term", rosterNoTerm, "a reading is used for longer than the wait allows for"),
		lists.run("no-retraction", rosterNoRetraction, "a vote stays although another node of the quorum evicts its server"),
		lists.run("by-vote", rosterByVote, "a vote from an old client or init spares a claim its wait"),
		lists.run("no-wait", rosterNoWait, "the marker's wait is the only one"),
		lists.run("any-stamp", rosterAnyStamp, "a new claim uses the stamp of an earlier one"),
		lists.run("own-witness", rosterOwnWitness, "the claimant is part of its own majority"),
		restart.run("restart", rosterSound, "a server restarts empty and bridges; all nodes answer a fallback"),
		restart.run("any-run", rosterAnyRun, "a witness may restart during the wait"),
		restart.run("no-copy", rosterNoCopy, "a server returns without the others' records"),
		restart.run("bridge-unclaimed", rosterBridgeUnclaimed, "a server without a claim bridges, whoever has its seat"),
		restart.run("bridge-by-view", rosterBridgeByView, "a bridging server's own claim hides the record of another"),
		restart.run("forgetful", rosterForgetful, "a holder forgets an eviction together with the node that bridges"),
		restarts.run("restarts", rosterSound, "two restarts, while one shared server keeps its data"),
		seats.run("seats", rosterSound, "servers claim the seats of nodes that are empty or out of reach"),
		five.run("five", rosterSound, "one of five addresses differs, and a server restarts"),
		twoOfFive.run("two-of-five", rosterSound, "two of five addresses differ"),
		twoOfFive.run("any-witness", rosterAnyWitness, "witnesses need not count"),
		contenders.run("contenders", rosterSound, "the clients of two evicted servers are cut off from some nodes"),
		contenders.run("contender-fallback", rosterContenderFallback, "they use the fallback"),
		contenders.run("contender-witness", rosterContenderWitness, "they need a majority of others, counting or not"),
	}
}

func rosterFoundingRuns() []run {
	set, two := rosterSetOf, rosterLists("ABC", "ABD")
	all := set("ABC")
	old := rosterModel{clients: []rosterClient{{list: all}, {list: all, old: true}},
		claims: 2, restarts: 2, restarting: set("AB"), restored: all, timeouts: all}
	upgrade := old
	upgrade.vacant, upgrade.claims, upgrade.restarts = all, 3, 1
	vacant := rosterModel{clients: two, vacant: set("C"), claims: 3}
	initialized := rosterModel{clients: two, claims: 2, restarts: 1, restarting: set("A"), restored: set("D")}
	return []run{
		old.run("old-clients", rosterSound, "one list: clients of 0249fba lock and restore votes; nodes restart and time out"),
		upgrade.run("upgrade", rosterSound, "the same, while the keyspace gets its first roster"),
		vacant.run("vacant", rosterSound, "the voting C and the empty D meet at the last vacant seat"),
		vacant.run("empty-founder", rosterEmptyFounder, "a server without a vote may be a founder"),
		vacant.run("high-founder", rosterHighFounder, "a founder's generation is the time of its claim"),
		initialized.run("init", rosterSound, "D gets its vote from init, and A restarts empty"),
		initialized.run("any-vacancy", rosterAnyVacancy, "servers without a vote may show that a seat is vacant"),
	}
}

func rosterLimitRuns() []run {
	set, two := rosterSetOf, rosterLists("ABC", "ABD")
	limit := func(name, says string, m rosterModel) run {
		return m.run("limit-"+name, rosterLimit, "a known limit: "+says)
	}
	return []run{
		limit("fallback", "two lists, and a fallback without a node that is alive",
			rosterModel{clients: two, claims: 1, timeouts: set("D")}),
		limit("forgotten", "all servers that two lists share lose their data",
			rosterModel{clients: two, evicted: true, claims: 1, restarts: 2, restarting: set("AB"), cutOff: set("BD")}),
		limit("majority", "the lists differ in a majority",
			rosterModel{clients: rosterLists("ABC", "ADE"), claims: 1}),
		limit("old-list", "clients of 0249fba have another list",
			rosterModel{clients: []rosterClient{{list: set("ABC")}, {list: set("ABD"), old: true}}, restored: set("D")}),
		limit("founding", "the lists differ before the shared servers have their seats",
			rosterModel{clients: two, vacant: set("ABC"), claims: 2, anySeat: set("C")}),
		limit("restored", "two lists, and old clients or init give votes to a majority that has no roster",
			rosterModel{clients: two, restarts: 1, restarting: set("A"), restored: set("AD")}),
	}
}
