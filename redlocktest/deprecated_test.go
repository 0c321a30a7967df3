package redlocktest

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheDeprecatedMethodsRecord(t *testing.T) {
	nodes, h, ctx := Start(t, 1), NewHistory(), testContext(t)
	r, pool := h.Client("a"), openPool(t, nodes)
	defer r.Close(pool)
	began := h.Now()
	lock, err := pool.Lock(ctx, "x")
	require.NoError(t, err)

	held := r.Hold(lock, began)
	left, err := h.LookForLeft(ctx, "lock:", nodes.Clients()...)
	require.NoError(t, err)
	require.Equal(t, 1, left)
	require.NoError(t, held.Unlock(ctx))
	require.Equal(t, []Kind{Acquired, Left, Released}, kindsOf(only(h.Records(), Acquired, Left, Released)))
}

func TestNodeEventsOfAnOldFileAreReadInTodaysWords(t *testing.T) {
	path := filepath.Join(t.TempDir(), "history")
	require.NoError(t, os.WriteFile(path, []byte(`{"at":1,"kind":"node","client":"a","node":"n","text":"unsteady"}
{"at":2,"kind":"node","client":"a","node":"n","text":"steady"}
{"at":3,"kind":"node","client":"b","node":"n","text":"vote lost"}
{"at":4,"kind":"fault","node":"n","text":"unsteady"}
`), 0o600))
	h, err := ReadHistory(path)
	require.NoError(t, err)
	s := h.Summary()
	require.Equal(t, map[string]int{"vote lost": 2, "vote back": 1}, s.NodeEvents)
	require.Equal(t, map[string]int{"unsteady": 2, "steady": 1}, s.NodeSays)
	require.Equal(t, map[string]int{"unsteady": 1}, s.FaultsBy)
}
