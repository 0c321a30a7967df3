package sim

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// If the functions in standing were renamed, a frozen process would stop in none of them, and the
// simulator would find nothing.
func TestAProcessStandsStillInFunctionsThatAreThere(t *testing.T) {
	var library strings.Builder
	for _, pattern := range []string{"../../*.go", "../../internal/voters/*.go"} {
		names, err := filepath.Glob(pattern)
		require.NoError(t, err)
		for _, name := range names {
			text, err := os.ReadFile(name)
			require.NoError(t, err)
			library.Write(text)
		}
	}
	for _, function := range standing {
		_, method, ok := strings.Cut(function, ".(")
		require.True(t, ok)
		require.Contains(t, library.String(), " "+strings.Replace(method, ").", ") ", 1)+"(", function)
	}
}
