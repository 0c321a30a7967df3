package main

import "fmt"

// The split model drops an assumption of cluster.go: that the old master and the new one list the same witnesses. A partition cuts the
// servers into two halves, and each half may promote its replica of any shard, by TAKEOVER or by an election. No server stops by itself,
// as with cluster-require-full-coverage no. The promise is that the slot's old master does not count while a successor is confirmed. The
// rule is maySplit in package cluster.
//
// The model has no time. It assumes that a half has unanswered pings by the time that the other one confirms a successor. That is so if
// any of the promotions was an automatic election.
//
// If each half has a server of every shard, each sees what it would see after a crash of the other one. A rule for that case would stop
// all locks whenever a zone fails that has a replica of every shard: see the run "always".

// splitModel is a number of shards, and a rule.
type splitModel struct {
	shards      int
	rule        splitRule
	wholeHalves bool // also explore the partitions in which each half has a server of every shard
}

type splitRule int8

const (
	splitSound      splitRule = iota
	splitNever                // no witness abstains
	splitAlways               // one abstains even if it hears every shard
	splitLate                 // it takes one more shard with a silent server
	splitNoReplaced           // silent masters that were replaced do not count
)

// splitRole is the highest role that a shard's servers have in one half.
type splitRole int8

const (
	splitAbsent splitRole = iota
	splitReplica
	splitPromoted
	splitMaster // since before the partition
)

// splitState has the roles by half and shard. The slot is in shard 0, whose old master is in half 0.
type splitState [2][6]splitRole

func (m splitModel) initial() (all []splitState) {
	var place func(s splitState, shard int)
	place = func(s splitState, shard int) {
		if shard == m.shards {
			if s[0][0] == splitMaster && (m.wholeHalves || !m.isWhole(s, 0) || !m.isWhole(s, 1)) {
				all = append(all, s)
			}
			return
		}
		for half := range s {
			for _, other := range []splitRole{splitAbsent, splitReplica} {
				s[half][shard], s[1-half][shard] = splitMaster, other
				place(s, shard+1)
			}
		}
	}
	place(splitState{}, 0)
	return all
}

func (m splitModel) next(s splitState, step func(string, splitState)) {
	for half := range s {
		for shard := range m.shards {
			if to := s; s[half][shard] == splitReplica {
				to[half][shard] = splitPromoted
				step(fmt.Sprintf("half %d promotes its replica of shard %d", half, shard), to)
			}
		}
	}
}

func (m splitModel) wrong(s splitState) string {
	switch {
	case s[1][0] == splitPromoted && m.witnesses(s, 0) >= m.shards/2 && m.witnesses(s, 1) >= (m.shards+1)/2:
		return "two owners: the old master counts while its successor is confirmed"
	case m.count(s, 0, splitPromoted) == m.shards && m.abstains(s, 0):
		return "no locks, although the other half may have crashed and every shard has a master"
	}
	return ""
}

// witnesses returns how many other masters name the half's master of the slot.
func (m splitModel) witnesses(s splitState, half int) int {
	if m.abstains(s, half) {
		return 0
	}
	return m.count(s, half, splitPromoted) - 1
}

func (m splitModel) abstains(s splitState, half int) bool {
	silent := m.count(s, 1-half, splitReplica)
	switch m.rule {
	case splitNever:
		return false
	case splitLate:
		silent--
	case splitNoReplaced:
		silent -= m.count(s, half, splitPromoted) - m.count(s, half, splitMaster)
	}
	return silent > (m.shards+1)/2 && (!m.isWhole(s, half) || m.rule == splitAlways)
}

func (m splitModel) isWhole(s splitState, half int) bool {
	return m.count(s, half, splitReplica) == m.shards
}

// count returns how many shards have at least this role in a half.
func (m splitModel) count(s splitState, half int, least splitRole) (n int) {
	for _, role := range s[half] {
		if role >= least {
			n++
		}
	}
	return n
}

func (m splitModel) run(name, says string) run {
	return run{"cluster/split/" + name, says, m.rule != splitSound || m.wholeHalves, func(limit int) result { return explore(m, limit) }}
}

func splitRuns() (all []run) {
	for shards := 2; shards <= len(splitState{}[0]); shards++ {
		all = append(all, splitModel{shards: shards}.run(fmt.Sprint("safe/", shards), "any promotions in two halves, one of which lacks a shard"))
	}
	return append(all,
		splitModel{shards: 3, rule: splitNever}.run("never", "the old masters are each other's witnesses"),
		splitModel{shards: 3, rule: splitLate}.run("late", "a witness abstains only if more servers are silent than a successor needs"),
		splitModel{shards: 3, rule: splitNoReplaced}.run("no-replaced", "a silent master without slots is taken for dead"),
		splitModel{shards: 3, rule: splitAlways, wholeHalves: true}.run("always", "a witness abstains although it hears every shard"),
		splitModel{shards: 3, wholeHalves: true}.run("limit/whole-halves", "each half has a server of every shard"),
	)
}
