package protocol

import (
	"crypto/sha1"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSumAgreesWithTheStandardLibrary(t *testing.T) {
	text := make([]byte, 1<<16)
	_, _ = rand.NewChaCha8([32]byte{}).Read(text)
	for n := range 3 * sha1BlockSize { // every length of the padding
		for _, part := range [][]byte{text[:n], text[n:]} {
			require.Equal(t, fmt.Sprintf("%x", sha1.Sum(part)), SHA1Hex(string(part)), "%d bytes", len(part))
		}
	}
}
