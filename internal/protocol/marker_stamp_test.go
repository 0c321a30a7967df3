package protocol

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var (
	someTerms = Agreement{Nodes: 3, Need: 2, Guard: 30 * time.Second}
	someWatch = Watch{Nonce: newMarker(someTerms.String(), "p-q", "nonce=0a1b"), Run: "p-q", By: someTerms}
	someStamp = Stamp{Nodes: 1_800_000_000_000_001, Client: 1_800_000_000_000_002}
)

func TestAStampKeepsItsStoredText(t *testing.T) {
	require.Equal(t, "since", someWatch.Field())
	require.Equal(t, "0a1b 1800000000000001 1800000000000002 b9fce835", someWatch.Format(someStamp))
}

func TestAStampCountsForItsWatchOnly(t *testing.T) {
	nonce, run, by := someWatch, someWatch, someWatch
	nonce.Nonce, run.Run, by.By.Nodes = someTerms.Nonce("p-q", "m"), "p-r", 1
	for _, w := range []Watch{someWatch, nonce, run, by} {
		_, ok := w.Parse(someWatch.Format(someStamp))
		require.Equal(t, w == someWatch, ok, "%+v", w)
	}
}

func FuzzADamagedStampIsNone(f *testing.F) {
	good := someWatch.Format(someStamp)
	for _, text := range []string{good, "", good[:20], good[:len(good)-1], good + " ", "0a1b 0", "0a1b 99999999999999999999 1 0",
		someWatch.Format(Stamp{}), someWatch.Format(Stamp{-1, -1}), someWatch.Format(Stamp{1, 1<<63 - 1})} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		s, ok := someWatch.Parse(text)
		require.Equal(t, text == good, ok)
		require.Equal(t, ok, s == someStamp)
	})
}
