package doccheck

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDocsShowTheWholeLedger(t *testing.T) {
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
	require.Equal(t, string(code), strings.Join(blocks, "\n"))
}
