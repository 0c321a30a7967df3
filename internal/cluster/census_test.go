package cluster

import (
	"testing"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/stretchr/testify/require"
)

// reportOf returns what a server says at a time, if the first master has slot 0. A server's address
// is its ID.
func reportOf(self string, at time.Duration, masters ...string) report {
	r := report{directory: &directory{masters: masters, addrs: map[string]string{}}, self: self, isWitness: true,
		owners: map[int]Master{0: {ID: masters[0]}}, arrived: at}
	r.asked.Mono = clock.Mono(at)
	for _, id := range masters {
		r.addrs[id] = id
	}
	return r
}

// It keeps its ID, and an idle pool still has its address.
func TestAMasterThatHasJoinedAnotherClusterDoesNotLeadThere(t *testing.T) {
	c := newCensus([]string{"a", "b", "c"})
	c.add(c.server("a"), reportOf("a", 1, "a", "b", "c", "x"), nil)
	c.add(c.server("x"), reportOf("x", 2, "p", "q", "r", "x"), nil)
	for range 3 {
		for _, s := range c.wanted(false) {
			if s.addr > "c" {
				c.add(s, reportOf(s.addr, 2, "p", "q", "r", "x"), nil)
			} else {
				c.add(s, reportOf(s.addr, 2, "a", "b", "c"), nil)
			}
		}
	}
	at, _, err := c.locate(0, 2)
	require.NoError(t, err)
	require.Equal(t, "a", at.ID)
}

func TestTheSeedsLeadToAClusterThatWasBuiltAnew(t *testing.T) {
	c := newCensus([]string{"seed"})
	c.add(c.server("seed"), reportOf("a", 1, "a", "b", "c"), nil)
	c.add(c.server("b"), reportOf("b", 1, "a", "b", "c"), nil)
	c.add(c.server("seed"), reportOf("p", 2, "p", "q", "r"), nil)
	c.add(c.server("b"), reportOf("b", 2, "a", "b", "c"), nil)
	at, _, err := c.locate(0, 2)
	require.NoError(t, err)
	require.Equal(t, "p", at.ID)
}
