package fence

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzTextSortsAsNumbers(f *testing.F) {
	f.Add(uint64(9), uint64(10))
	f.Fuzz(func(t *testing.T, a, b uint64) {
		a, b = a%(Max+1), b%(Max+1)
		require.Equal(t, a < b, Text(a) < Text(b))
		require.Equal(t, fmt.Sprintf("%016d", a), Text(a))
	})
}

// What another client computes must be the same for ever: the counters live longer than this
// program.
func TestStripesAreFixed(t *testing.T) {
	require.Equal(t, []string{"800"}, StripesOf([]string{"account:42"}))
	require.Equal(t, []string{"453"}, StripesOf([]string{""}))
}
