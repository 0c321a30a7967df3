package judge

import (
	"testing"
	"time"

	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

const probe = ProbePrefix + "c0"

// failing returns a failed probe for each second.
func failing(from, until time.Duration) (all records) {
	for at := from; at <= until; at += s {
		all = append(all, failure("c0", probe, at)...)
	}
	return all
}

// dead returns the record of a node that dies, and stays dead.
func dead(node string, at time.Duration) records { return fault("kill", "", node, at, at)[:1] }

func TestAHealthyMajorityHasTwoWaitsToServe(t *testing.T) {
	var commands records
	for _, rec := range failing(11*s, 30*s) {
		commands = sorted(commands, records{rec}, ended("c0", "", rec.At+ms))
	}
	for name, row := range map[string]struct {
		then records // after n0 and n1 of five nodes have died at 10 s; two waits are 10 s
		good bool
	}{
		"served in time":                   {sorted(failing(11*s, 20*s), hold("c0", probe, 21*s, 22*s)), true},
		"served too late":                  {sorted(failing(11*s, 22*s), hold("c0", probe, 23*s, 24*s)), false},
		"a process that starts later":      {failing(40*s, 49*s), true},
		"and is never served":              {failing(40*s, 51*s), false},
		"commands that fail in turn":       {commands, false},
		"only another client is served":    {sorted(failing(11*s, 22*s), hold("c1", ProbePrefix+"c1", 15*s, 16*s)), false},
		"two short pauses":                 {sorted(failing(11*s, 19*s), hold("c0", probe, 20*s, 21*s), failing(22*s, 30*s)), true},
		"a restart in between":             {sorted(failing(11*s, 25*s), fault("kill", "", "n2", 17*s, 17*s)), true},
		"a third node is dead":             {sorted(hold("c0", probe, 11*s, 12*s), dead("n2", 13*s), failing(14*s, 50*s)), true},
		"a third node is away from others": {sorted(failing(11*s, 50*s), fault("cut", "c1", "n2", 12*s, 60*s)), false},
		"its process stood still":          {sorted(failing(11*s, 22*s), records{{Kind: redlocktest.Frozen, Client: "c0", Began: 15 * s, At: 18 * s}}), true},
	} {
		e := evidence(3*s, sorted(dead("n0", 10*s), dead("n1", 10*s), row.then)...)
		e.Ended = 100 * s
		err := e.checkServes()
		require.Equal(t, row.good, err == nil, "%s: %v", name, err)
		require.NotErrorAs(t, err, new(NotLookedAt), name)
	}

	calm := evidence(3*s, hold("c0", probe, s, 2*s)...)
	calm.Ended = 100 * s
	require.ErrorAs(t, calm.checkServes(), new(NotLookedAt))
}
