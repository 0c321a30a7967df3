package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestASplitListIsToldFromKeys(t *testing.T) {
	for line, refused := range map[string]bool{
		"a:6379, b:6379, c:6379 k":     true,
		"a, b, c k":                    true,
		"a:6379,b:6379, c:6379 k":      true,
		"a:7001, k a:7002,a:7003":      true,
		"a:6379 ,b:6379 ,c:6379 k":     true,
		"a , b , c k":                  true,
		"a, [::1]:7002 k":              true,
		"a, rediss://:hunter2@b k":     true,
		"a:6379, account:1 account:2":  false,
		"a:6379,b:6379,c:6379, b:6379": false,
		"a:6379 b:6379 c:6379":         false,
		"a:6379 x, y,z ,w":             false,
		"a:6379, 100% https://b/c":     false,
	} {
		args := strings.Fields(line)
		err := (&NodeFlags{list: args[:1]}).CheckSplitList(args[1:])
		require.Equal(t, refused, err != nil, "--nodes %s", line)
		if refused {
			require.NotContains(t, err.Error(), "hunter2")
		}
	}
}
