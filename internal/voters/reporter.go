package voters

// A Voter decides anew after every inspection, up to several times a second. The operator should
// hear only of changes.

// reporter tells the operator about one node, and does not repeat itself.
type reporter struct {
	pool Pool
	name string // of the node

	knowsLoss bool            // the operator knows that the node has no vote
	advised   map[string]bool // the advice that has been given, by its text
}

// voteLost reports the event that describe returns, unless the operator knows that the node has no
// vote.
func (r *reporter) voteLost(describe func() (EventKind, error)) {
	if !r.knowsLoss {
		r.knowsLoss = true
		kind, why := describe()
		r.pool.Report(Event{Kind: kind, Node: r.name, Why: why})
	}
}

// voting reports on a node that has its vote. refusal is why it grants no lock all the same, or
// nil.
func (r *reporter) voting(refusal error) {
	if refusal == nil {
		r.voteBack()
		return
	}
	r.voteLost(func() (EventKind, error) { return VoteLost, refusal })
}

// voteBack reports that the node votes, if its loss was reported.
func (r *reporter) voteBack() {
	if r.knowsLoss {
		r.knowsLoss = false
		r.pool.Report(Event{Kind: VoteBack, Node: r.name})
	}
}

// advise says what to change on the server, unless that is nil or has been said before.
func (r *reporter) advise(what error) {
	if what == nil || r.advised[what.Error()] {
		return
	}
	if r.advised == nil {
		r.advised = map[string]bool{}
	}
	r.advised[what.Error()] = true
	r.pool.Report(Event{Kind: Advice, Node: r.name, Why: what})
}
