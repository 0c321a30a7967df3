package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAClusterKeepsItsLatestPasswordAndWarnsOnce(t *testing.T) {
	file := filepath.Join(t.TempDir(), "nodes")
	write := func(text string) { require.NoError(t, os.WriteFile(file, []byte(text), 0o600)) }
	write("redis+cluster://u:old@a:1")
	list, err := (&NodeFlags{file: file}).Read()
	require.NoError(t, err)
	nodes, err := list.Parse()
	require.NoError(t, err)
	var warnings []error
	login := newRotation(list, nodes, func(err error) { warnings = append(warnings, err) }).follow(0).Cluster.CredentialsProvider

	for _, text := range []string{"redis+cluster://v:new@b:2?addr=a:1", "redis+cluster://w:other@c:3", "redis+cluster://w:other@c:3"} {
		write(text)
		user, password := login()
		require.Equal(t, "v:new", user+":"+password, text)
	}
	require.Len(t, warnings, 1)
	require.ErrorContains(t, warnings[0], "no longer lists node 1")
}
