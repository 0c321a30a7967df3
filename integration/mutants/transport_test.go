package mutants

// transportMutants edit how requests reach a server, and how waiters are woken.
var transportMutants = []mutant{
	{"undone before its latest second",
		one("internal/node/undo.go", "case v.Kind == protocol.Granted && second > u.latest:", "case v.Kind == protocol.Granted && second > 0:"),
		check{"internal/node", "TestAnUndoOfADoubtfulRequestOutlivesItsSecond", `Empty(t, p.Owner("a"))`}},
	{"renewals wait behind acquires",
		one("internal/node/queue.go", "	case q.Op == protocol.Acquire:", "	case !q.Op.Releases():"),
		check{"internal/node", "TestRenewalsAndReleasesLeaveBeforeAcquires", "v.of[:3]"}},
	{"next call not woken by Unlock",
		one("internal/waiting/wake.go", "	release(protocol.Retake(c.place))\n", "	if release(protocol.Retake(c.place)); true {\n		return\n	}\n"),
		check{locktest, "TestUnlockAdmitsExactlyOneWaitingWriter", "nobody was woken"}},
	{"nobody polls",
		one("internal/waiting/poll.go", "			ls.inspect(lines[:n], keys[:n])\n", ""),
		check{locktest, "TestALostMessageCostsOnePollNotATTL", "onePoll"}},
	{"a resent release proves a loss",
		one("internal/node/proof.go", "a.to.mayRunTwice()", "false"),
		check{locktest, "TestUnlockReportsNoLossWithoutProof", "a loss without proof"}},

	// One server under two names.
	{"a server's confirmation under its old name still counts",
		one("attribution.go", "		case renamed:", "		case false:"),
		check{locktest, "TestAServerThatChangesNamesConfirmsALockOnce", "two owners"}},
	{"a server answers a round under two names",
		one("attribution.go", "j != i && r.votes[j].Server == v.Server", "j < 0"),
		check{locktest, "TestAServerThatChangesNamesAnswersARoundOnce", "one server votes twice"}},
	{"a renewal makes a lock forget a server that has its keys",
		one("attribution.go", "		r.q.followServers(a) // before that one is forgotten\n", ""),
		check{locktest, "TestARenewalDoesNotMakeALockForgetAServer", "left behind"}},
	{"two nodes connect to one server",
		one("internal/node/seat.go", "id != protocol.UnknownServer && other.Server() == id", "false"),
		check{locktest, "TestNamesThatLeadNowhereCostNoWorkingConnection", "one name has cost two votes"}},
}
