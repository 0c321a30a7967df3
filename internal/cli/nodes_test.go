package cli

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTheDialTimeoutOfAURLReplacesThatOfTheCommand(t *testing.T) {
	for url, want := range map[string]time.Duration{
		"redis://127.0.0.1:1":                                        clientTimeout,
		"redis://127.0.0.1:1?dial_timeout=7s":                        7 * time.Second,
		"redis+cluster://127.0.0.1:1":                                searchTimeout,
		"redis+cluster://127.0.0.1:1?dial_timeout=7s":                7 * time.Second,
		"redis+sentinel://127.0.0.1:1?master_name=m":                 searchTimeout,
		"redis+sentinel://127.0.0.1:1?master_name=m&dial_timeout=7s": 7 * time.Second,
	} {
		nodes, err := NewNodes(NodeList{URLs: []string{url}})
		require.NoError(t, err)
		require.Equal(t, want, nodes.Targets[0].Options.DialTimeout, url)
		nodes.Close()
	}
}
