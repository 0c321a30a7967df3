package redlocktest

import (
	"testing"

	"github.com/alicebob/miniredis/v2"
	"github.com/stretchr/testify/require"
)

func TestEmbeddedNodesSayThatTheyNeed64Bits(t *testing.T) {
	_, err := New(1)
	require.ErrorContains(t, err, "64-bit")
	require.PanicsWithValue(t, err, func() { InitMiniredis(miniredis.NewMiniRedis()) })
}
