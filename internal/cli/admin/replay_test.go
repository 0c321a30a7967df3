package admin

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlySomeVersionsReplayAsTheDefaultUser(t *testing.T) {
	for version, want := range map[string]bool{
		"redis 6.0.16": false, "redis 7.0.15": true, "redis 8.0.2": true, "redis 8.6.0": false, "redis 8.10.1": false,
		"valkey 8.1.1": true, "valkey 9.1.2": false, "valkey 10.0.0": false,
		"garnet 7.0.0": false, "redis 7": false, "": false,
	} {
		require.Equal(t, want, replaysAsDefaultUser(version), version)
	}
}
