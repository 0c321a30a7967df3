//go:build linux || darwin

package main

import (
	"io"
	"strings"
	"testing"

	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

const stateKey = "lock:redlock:node"

func markerOf(t *testing.T, n *redlocktest.Node) string {
	t.Helper()
	marker, err := n.Client().HGet(t.Context(), stateKey, "marker").Result()
	require.NoError(t, err)
	return marker
}

func TestDoctorNeverSaysThatLocksWorkWhileNodesDisagree(t *testing.T) {
	for first, want := range map[string]struct {
		code int
		says string
	}{
		"n=1 k=1 guard=30000": {exitIncomplete, "nobody gets a new lock"},
		"n=3 k=2 guard=60000": {exitFailed, "2 of 3 nodes vote, but the nodes disagree"},
	} {
		ns := redlocktest.Start(t, 3)
		for i, settings := range []string{first, "n=3 k=2 guard=30000", "n=3 k=2 guard=30000"} {
			marker := strings.Replace(markerOf(t, ns.Node(i)), "cleared", settings+" failover=15000 stripes=1024", 1) + " votes"
			require.NoError(t, ns.Node(i).Client().HSet(t.Context(), stateKey, "marker", marker).Err())
		}
		code, out, errs := look(t, ns, nil, "doctor")
		require.NotContains(t, out, "locks work")
		require.Equal(t, want.code, code, out+errs)
		require.Contains(t, out, want.says)
		require.Contains(t, out, first)
		require.Contains(t, markerOf(t, ns.Node(0)), first, "doctor changes nothing")
	}
}

func TestAfterInitAPartOfTheListRunsNothing(t *testing.T) {
	ns := unknown(t, 3)
	require.Equal(t, exitOK, execute([]string{"init", "--yes", "--nodes", strings.Join(ns.URLs(), ",")}, io.Discard, io.Discard))
	before := markerOf(t, ns.Node(0))
	code, said := tryOnce(t, ns, "--nodes "+ns.Node(0).Addr())
	require.NotEqual(t, exitOK, code, said)
	require.Contains(t, said, "redlock init was given 3 nodes, this pool has 1")
	require.Equal(t, before, markerOf(t, ns.Node(0)))
}
