package integration_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestUnlockScriptReportsAMissingToken(t *testing.T) {
	for name, tokens := range map[string]struct{ holder, former string }{"writer": {"another's", "mine"}, "reader": {"&another's", "&mine"}} {
		t.Run(name, func(t *testing.T) {
			scripts(t, func(t *testing.T, s shell) {
				unlock := func(token string) any {
					reply, err := s.call(nil, "", 0, []string{"a"}, "unlock", token, "")
					require.NoError(t, err)
					return reply
				}
				requireFence(t, 700, s.take(tokens.holder, n700))
				s.count("marker", "m1")
				require.Equal(t, []any{int64(0), int64(0), "m1"}, unlock(tokens.former), "the loss is hidden")
				require.Equal(t, int64(0), unlock(tokens.holder))
			})
		})
	}
}
