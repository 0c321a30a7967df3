package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// make model explores the safe runs to their end.
func TestTwoListsGiveTwoOwnersWithoutEachRuleOfTheRoster(t *testing.T) {
	for _, r := range rosterRuns() {
		limit := 6_000
		if r.convicted {
			limit = 100_000
		}
		got := r.do(limit)
		require.True(t, r.expected(got), "%s: %s", r.name, got.wrong)
	}
}

// rosterGoal ends a search when all restarts have happened, and every server of the second list
// counts.
type rosterGoal struct{ *rosterModel }

func (g rosterGoal) wrong(s rosterState) string {
	if c := g.clients[1]; s.restarts == g.restarts && g.read(&s, c, c.list).counting == c.list {
		return "reached"
	}
	return ""
}

func TestTheSecondListCanGetAllItsVotes(t *testing.T) {
	two := rosterLists("ABC", "ABD")
	for name, m := range map[string]rosterModel{
		"a new server":      {clients: two, claims: 1},
		"an evicted server": {clients: two, claims: 1, evicted: true},
		"beside a restart":  {clients: two, claims: 2, restarts: 1, restarting: rosterSetOf("A")},
		"one of five":       {clients: rosterLists("ABCDE", "ABCDF"), claims: 1},
		"a lost majority":   {clients: rosterLists("ABC", "ADE"), claims: 2, lost: rosterSetOf("BC")},
		"a lost site":       {clients: rosterLists("ABC", "DEF"), claims: 3, lost: rosterSetOf("ABC")},
	} {
		got := explore(rosterGoal{&m}, 100_000)
		require.Equal(t, "reached", got.wrong, name)
		require.Contains(t, got.trace[len(got.trace)-1], "takes its seat", name)
	}
}

// rosterPause looks for a majority of which some server does not count.
type rosterPause struct{ *rosterModel }

func (p rosterPause) wrong(s rosterState) (promise string) {
	p.readings(&s, 0, func(r rosterReading) {
		if r.counting != r.heard {
			promise = "a server does not count"
		}
	})
	return promise
}

func TestTheFirstRosterCostsNoVote(t *testing.T) {
	all := rosterSetOf("ABC")
	got := explore(rosterPause{&rosterModel{clients: []rosterClient{{list: all}}, vacant: all, claims: 3}}, 100_000)
	require.Empty(t, got.wrong, got.trace)
	require.True(t, got.complete)
}
