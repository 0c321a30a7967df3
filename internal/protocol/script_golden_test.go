package protocol_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock/redlock/internal/protocol"
)

// The golden files are byte for byte what servers run. A diff shows the effect of a changed
// constant or assembler, and the line number in a server's error refers to them.
func TestAssembledScriptsMatchTheirGoldenFiles(t *testing.T) {
	for name, script := range map[string]*protocol.Script{
		"lock": protocol.LockScript(), "mark": protocol.MarkScript(), "guard": protocol.GuardScript(), "revoke": protocol.RevokeScript(),
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join("testdata", "assembled", name+".lua")
			if *rewrite {
				require.NoError(t, os.WriteFile(file, []byte(script.Source), 0o600))
			}
			golden, err := os.ReadFile(file)
			require.NoError(t, err)
			require.Equal(t, string(golden), script.Source, "run go test ./internal/protocol -rewrite, and review the diff")
		})
	}
}
