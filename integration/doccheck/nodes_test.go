package doccheck

import (
	"strings"
	"testing"

	"github.com/redlock/redlock/internal/nodelist"
	"github.com/redlock/redlock/internal/target"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestDocsShowListsWithOneNodeBetweenEachTwoCommas(t *testing.T) {
	const list = `(?:REDLOCK_NODES=|--nodes )(\S*:\d{4}\S*)`
	for _, m := range mentions(t, `\.(md|yaml|conf)$`, list) {
		entries, err := nodelist.Split(m.text)
		require.NoError(t, err, m)
		assert.Len(t, entries, strings.Count(m.text, ",")+1, m)
		for _, entry := range entries {
			_, err := target.ParseURL(entry.Text)
			assert.NoError(t, err, m)
		}
	}
}
