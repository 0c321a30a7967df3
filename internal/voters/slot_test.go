package voters

import (
	"testing"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/cluster"
	"github.com/stretchr/testify/require"
)

func TestOnlyMastersThatTheOwnerKnowsAreWitnesses(t *testing.T) {
	master := clusterInfo{id: "a", masters: []string{"a", "b", "c"}}
	at := cluster.Location{ID: "a", Witnesses: map[string]clock.Instant{"b": {Mono: 1}, "before c": {Mono: 2}}}
	require.Equal(t, []clock.Instant{{Mono: 1}}, master.witnesses(at), "a replaced master is a witness")
}
