package serverinfo

import (
	"errors"
	"testing"

	"github.com/redlock/redlock/internal/reason"
	"github.com/stretchr/testify/require"
)

// Which advice a call gets depends on whether the server's INFO has arrived before its refusal.
func TestEveryAdviceThatChangesTheKeysAsksForTwoDeploys(t *testing.T) {
	refusal := errors.New("CROSSSLOT Keys in request don't hash to the same slot")
	for _, advice := range []error{reason.Explain(refusal), ClusterServer.Explain(refusal)} {
		require.ErrorContains(t, advice, "in two deploys if locks are in use")
	}
}
