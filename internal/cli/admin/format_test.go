package admin

import (
	"testing"

	"github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

func TestLeftoversThatRuleOutAMajorityAreNotCalledFree(t *testing.T) {
	h := &redlock.Holding{Resource: "k", Stragglers: []*redlock.Holder{{Nodes: 1}, {Nodes: 1}}}
	require.Contains(t, describe(h, 3)[0], "keep it locked")
	require.Contains(t, describe(h, 4)[0], "keep it locked")
	require.Equal(t, "k is free", describe(h, 5)[0])
}
