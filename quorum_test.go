package redlock

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAMajorityIsMoreThanHalf(t *testing.T) {
	for n, want := range map[int]int{1: 1, 2: 2, 3: 2, 4: 3, 5: 3, 6: 4, 7: 4} {
		k, err := Majority.of(n)
		require.NoError(t, err)
		require.Equal(t, want, k, "of %d", n)
		k, err = All.of(n)
		require.NoError(t, err)
		require.Equal(t, n, k)
		_, err = AtLeast(want - 1).of(n)
		require.Error(t, err)
	}
}
