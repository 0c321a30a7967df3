package integration_test

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/token"
	"github.com/stretchr/testify/require"
)

func TestRevokeScriptReplacesOnlyTheNamedToken(t *testing.T) {
	scripts(t, func(t *testing.T, s shell) {
		mine := token.New(time.Now(), "me")
		require.NoError(t, s.c.Set(bg, "a", mine, ten).Err())
		revoke := func(id string) int {
			nodes, _, errs := token.Revoke(bg, []*redis.Client{s.c}, "a", "redlock:readers:a", id, 0, time.Minute)
			require.NoError(t, errs[0])
			return nodes
		}
		require.Zero(t, revoke(token.ID("another's")), "another ID")
		s.has(ten, "a", mine)

		nodes := revoke(token.ID(mine))
		reply, err := s.renew(mine, 5, "a")
		require.NoError(t, err)
		require.Equal(t, int64(4), reply, "the renewal is answered: revoked")
		require.Equal(t, 1, nodes)
	})
}
