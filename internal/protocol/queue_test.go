package protocol

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Other releases read and write these, so they are spelt out.
func TestNamesAndActionsKeepTheirFormat(t *testing.T) {
	const k = Keyspace("lock:")
	for want, got := range map[string]any{
		"lock:a":                      k.Lock("a"),
		"lock:redlock:node":           k.State(),
		"lock:redlock:queue:lock:a":   k.Queue("a"),
		"lock:redlock:readers:lock:a": k.Readers("a"),
		"lock:redlock:turn:@w":        k.Channel("@w"),
		"@AAAAAAAAAAA~700.a_b_c_d_":   NewWaiter([8]byte{}, Patience(time.Second/4), "a b/c&dé"),
		"0000000000000042@w&":         NewPlace(42, Waiter("@w").Reading()),
		"9000000000000000@w/3":        NewPlace(1<<63, Waiter("@w").Call(3)),
		"[ =p -p +p >p <t]":           []Action{{}, Stay("p"), Leave("p"), Join("p"), Retake("p"), GiveBack("t")},
	} {
		require.Equal(t, want, fmt.Sprint(got))
	}
}

func TestAPlaceTellsWhoWaitsSinceWhen(t *testing.T) {
	process := NewWaiter([8]byte{}, Patience(time.Second/4), "host.example:7")
	for w, reads := range map[Waiter]bool{process: false, process.Reading(): true, process.Call(3): false} {
		p := NewPlace(42, w)
		require.Equal(t, time.UnixMicro(42), p.Since())
		require.Equal(t, w, p.Waiter())
		require.Equal(t, "host.example:7", w.Label())
		require.Equal(t, reads, w.Reads())
		require.True(t, IsOffer(string(p)))
	}
}

func TestOtherValuesAreNoOffers(t *testing.T) {
	for _, value := range []string{"", SharedValue, "1797564678123456", "179756467812345@w", "17975646781234567@w", "17975646x8123456@w"} {
		require.False(t, IsOffer(value), value)
	}
}

func TestADeferredReleaseOnlyGivesBack(t *testing.T) {
	require.Equal(t, GiveBack("t"), GiveBack("t").Deferred())
	require.Zero(t, Join("p").Deferred())
}

func TestParseWakeUp(t *testing.T) {
	require.Equal(t, WakeUp{To: "@a", From: "@b", Key: "with spaces"}, ParseWakeUp("@a @b with spaces"))
	require.Equal(t, WakeUp{To: "@a", Key: "k", Probe: true}, ParseWakeUp("?@a  k"))
}
