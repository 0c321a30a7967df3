package wire

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/resp"
	"github.com/stretchr/testify/require"
)

func TestRepliesAreRead(t *testing.T) {
	for text, want := range map[string]any{
		"+OK\r\n":                              "OK",
		":-12\r\n":                             int64(-12),
		"$4\r\na\r\nb\r\n":                     "a\r\nb",
		"$0\r\n\r\n":                           "",
		"$-1\r\n":                              nil,
		"*-1\r\n":                              nil,
		"-NOPERM no\r\n":                       serverError("NOPERM no"),
		"*3\r\n:1\r\n$-1\r\n*1\r\n$1\r\nx\r\n": []any{int64(1), nil, []any{"x"}},
	} {
		got, err := readReply(bufio.NewReader(strings.NewReader(text)))
		require.NoError(t, err, "%q", text)
		require.Equal(t, want, got)
	}
}

func TestWhatNoServerRepliesIsRefused(t *testing.T) {
	for _, text := range []string{"\r\n", ":1\n", ":1x\r\n", ":9223372036854775808\r\n", "$-2\r\n", "$1\r\nab\r\n", "$1048577\r\n", "*16385\r\n",
		"*1\r\n-ERR inside\r\n", "%0\r\n", ",1.5\r\n", strings.Repeat("*1\r\n", maxReplyDepth+1), "+" + strings.Repeat("x", BufferSize)} {
		_, err := readReply(bufio.NewReaderSize(strings.NewReader(text), BufferSize))
		require.ErrorIs(t, err, ErrMalformed, "%.40q", text)
	}
}

func TestAReplyMustFitItsCommand(t *testing.T) {
	ctx := context.Background()
	now, text := redis.NewTimeCmd(ctx), redis.NewStringCmd(ctx)
	require.True(t, setReply(now, []any{"12", "34"}))
	require.Equal(t, time.UnixMicro(12_000_034), now.Val())
	require.False(t, setReply(now, []any{"12", "x"}))
	require.False(t, setReply(now, "12"))
	require.False(t, setReply(text, []any{}))
	require.False(t, setReply(redis.NewSliceCmd(ctx), int64(1)))
	require.True(t, setReply(text, nil))
	require.Equal(t, redis.Nil, text.Err())
}

func TestCallersCanTestAServersErrorAsWithGoRedis(t *testing.T) {
	require.True(t, redis.IsOOMError(serverError("OOM command not allowed when used memory > 'maxmemory'.")))
	require.True(t, redis.IsPermissionError(serverError("NOPERM No permissions to access a key")))
	require.True(t, redis.IsReadOnlyError(serverError("READONLY You can't write against a read only replica.")))
	require.True(t, redis.IsLoadingError(serverError("LOADING Redis is loading the dataset in memory")))
	require.True(t, redis.IsNoReplicasError(serverError("NOREPLICAS Not enough good replicas to write.")))
	require.True(t, redis.HasErrorPrefix(serverError("BUSY Redis is busy running a script."), "BUSY"))
}

// Whatever readReply accepts, an independent parser reads alike and to the same byte. It does not
// matter how the stream is cut into pieces.
func FuzzReadReply(f *testing.F) {
	for _, seed := range []string{"*2\r\n:1700000000000000\r\n*3\r\n:1\r\n:-1\r\n$3\r\nabc\r\n:0\r\n", "-NOSCRIPT\r\n+OK\r\n$-1\r\n", "*1\r\n-ERR\r\n", "$3\r\nab"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, stream []byte) {
		ours, theirs := bufio.NewReader(bytes.NewReader(stream)), bufio.NewReader(bytes.NewReader(stream))
		pieces := bufio.NewReader(iotest.OneByteReader(bytes.NewReader(stream)))
		for {
			got, err := readReply(ours)
			again, errAgain := readReply(pieces)
			require.Equal(t, err, errAgain)
			require.Equal(t, got, again)
			if err != nil {
				require.Contains(t, []error{ErrMalformed, io.EOF, io.ErrUnexpectedEOF}, err)
				return
			}
			want, err := resp.Read(theirs)
			require.NoError(t, err)
			require.Equal(t, asReply(want), got)
			for _, cmd := range []redis.Cmder{new(redis.Cmd), new(redis.StringCmd), new(redis.SliceCmd), new(redis.TimeCmd)} {
				setReply(cmd, got) // must not panic
			}
		}
	})
}

func asReply(v resp.Value) any {
	switch v.Kind {
	case resp.Null:
		return nil
	case resp.Error:
		return serverError(v.Text)
	case resp.Int:
		n, _ := strconv.ParseInt(v.Text, 10, 64)
		return n
	case resp.Array:
		list := []any{}
		for _, each := range v.Elems {
			list = append(list, asReply(each))
		}
		return list
	}
	return v.Text
}

func FuzzAppendCommand(f *testing.F) {
	for _, size := range []int{0, 9, 10, 99, 100} {
		f.Add(strings.Repeat("x", size), int64(size))
	}
	f.Add("a\r\n$1", int64(-1<<63))
	f.Fuzz(func(t *testing.T, text string, n int64) {
		got, err := resp.ReadCommand(bufio.NewReader(bytes.NewReader(AppendCommand(nil, []any{text, &text, n, &n, int(n)}))))
		require.NoError(t, err)
		digits := strconv.FormatInt(n, 10)
		require.Equal(t, []string{text, text, digits, digits, strconv.Itoa(int(n))}, got)
	})
}
