package resp

import (
	"bufio"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	one, x = Value{Kind: Int, Text: "1"}, Value{Kind: Bulk, Text: "x"}
	long   = strings.Repeat("a", 40) // longer than the buffer of reader

	values = map[string]Value{
		"+OK\r\n":                 {Kind: Status, Text: "OK"},
		":1\r\n":                  one,
		"-" + long + "\r\n":       {Kind: Error, Text: long},
		"$3\r\na\r\n\r\n":         {Kind: Bulk, Text: "a\r\n"},
		"$40\r\n" + long + "\r\n": {Kind: Bulk, Text: long},
		"$0\r\n\r\n":              {Kind: Bulk},
		"$-1\r\n":                 {Kind: Null},
		"*-1\r\n":                 {Kind: Null},
		"_\r\n":                   {Kind: Null},
		"*0\r\n":                  {Kind: Array},
		"=5\r\ntxt:a\r\n":         {Kind: '=', Text: "txt:a"},
		"~1\r\n#t\r\n":            of('~', Value{Kind: '#', Text: "t"}),
		">2\r\n:1\r\n:1\r\n":      of('>', one, one),
		"*1\r\n$1\r\nx\r\n":       of(Array, x),

		"%1\r\n:1\r\n*1\r\n:1\r\n":            of('%', one, of(Array, one)),
		"*2\r\n*2\r\n:1\r\n$1\r\nx\r\n*0\r\n": of(Array, of(Array, one, x), of(Array)),
	}
)

func of(kind Kind, elems ...Value) Value { return Value{Kind: kind, Elems: elems} }

func reader(s string) *bufio.Reader { return bufio.NewReaderSize(strings.NewReader(s), 16) }

func TestReadTakesExactlyOneValue(t *testing.T) {
	for text, want := range values {
		r := reader(text + text)
		for range 2 {
			got, err := Read(r)
			require.NoError(t, err, "%q", text)
			require.Equal(t, want, got, "%q", text)
		}
		for n := range len(text) {
			_, err := Read(reader(text[:n]))
			require.ErrorIs(t, err, io.EOF, "%q", text[:n])
		}
	}
}

func TestMalformedInputIsRefused(t *testing.T) {
	for _, text := range []string{"\r\n", "+OK\n", "?1\r\n", "$\r\n", "$-2\r\n", ">-1\r\n", "$1\r\nab\r\n", "*9999999999\r\n", "*1\r\nx\r\n"} {
		_, err := Read(reader(text))
		require.ErrorIs(t, err, ErrSyntax, "%q", text)
	}
	for _, text := range []string{"+OK\r\n", "*0\r\n", "*1\r\n:1\r\n", "*1\r\n$-1\r\n"} {
		_, err := ReadCommand(reader(text))
		require.ErrorIs(t, err, ErrSyntax, "%q", text)
	}
}

func FuzzCommandsAreReadAsWritten(f *testing.F) {
	f.Add("set \r\n  " + long)
	f.Fuzz(func(t *testing.T, line string) {
		args := strings.Split(line, " ")
		got, err := ReadCommand(reader(string(AppendCommand(nil, args...))))
		require.NoError(t, err)
		require.Equal(t, args, got)
	})
}
