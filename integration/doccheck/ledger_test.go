package doccheck

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDocsShowTheLedgerUpToItsOutbox(t *testing.T) {
	page, err := os.ReadFile("docs/fencing.md")
	require.NoError(t, err)
	code, err := os.ReadFile("examples/ledger/ledger.go")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(page), "\n## A ledger\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var blocks []string
	for _, block := range regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, block[1])
	}
	shown, _, _ := strings.Cut(string(code), "\n// ErrRejected ")
	require.Equal(t, shown, strings.Join(blocks, "\n"))
}
