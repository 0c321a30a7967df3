package move

import (
	"fmt"
	"testing"

	"github.com/redlock/redlock/internal/fence"
	"github.com/stretchr/testify/require"
)

func TestTheScriptsProbeSharesTheCounterOfItsKey(t *testing.T) {
	for i := range 10 * fence.Stripes {
		stripes := fence.StripesOf([]string{fmt.Sprint(i), fmt.Sprintf("%d%0256d", i, 0)})
		require.Equal(t, stripes[0], stripes[1])
	}
}
