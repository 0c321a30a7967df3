package protocol

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAServerThatWantsAPasswordReadsTheScriptToItsEnd(t *testing.T) {
	require.Less(t, len(LockScript.Source), 16<<10)
}
