package wire

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReplyShape(t *testing.T) {
	for reply, want := range map[string]bool{
		"+OK\r\n:1\r\n-ERR x\r\n$3\r\nabc\r\n*2\r\n$1\r\na\r\n*-1\r\n$-1\r\n": true,
		"%2\r\n+a\r\n:1\r\n+b\r\n*1\r\n~0\r\n#t\r\n,1.5\r\n_\r\n(12\r\n":      true,
		"|1\r\n+k\r\n+v\r\n:1\r\n=5\r\ntxt:a\r\n":                             true,
		"$1048577\r\n": false,
		"$12a\r\n":     false,
		"*16385\r\n":   false,
		"*1\r\n*1\r\n*1\r\n*1\r\n*1\r\n*1\r\n*1\r\n*1\r\n*1\r\n*1\r\n*1\r\n*1\r\n*1\r\n*1\r\n*1\r\n*1\r\n*1\r\n": false,
	} {
		var s replyShape
		require.Equal(t, want, s.accept([]byte(reply)), "%q", reply)
		if want {
			require.Zero(t, s.depth, "%q", reply)
			require.Zero(t, s.kind, "%q", reply)
		}
	}
}

// However a stream is cut into pieces, the verdict on it is the same.
func FuzzReplyShapeInPieces(f *testing.F) {
	f.Add([]byte("*2\r\n$3\r\nabc\r\n:1\r\n"), 3)
	f.Add([]byte("%1\r\n+a\r\n|1\r\n+x\r\n:1\r\n$0\r\n\r\n"), 1)
	f.Fuzz(func(t *testing.T, stream []byte, size int) {
		var whole, pieces replyShape
		want := whole.accept(stream)
		got := true
		for rest := stream; len(rest) > 0 && got; {
			k := min(len(rest), max(1, size))
			got = pieces.accept(rest[:k])
			rest = rest[k:]
		}
		require.Equal(t, want, got)
		require.LessOrEqual(t, whole.depth, maxReplyDepth)
	})
}
