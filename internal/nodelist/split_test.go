package nodelist

import (
	"encoding/binary"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/redlock/redlock/internal/target"
	"github.com/stretchr/testify/require"
)

// layouts are ways to write the nodes A, B and C.
var layouts = []string{
	"A,B,C", "A;B;C", "A, B, C", "A ; B ; C;", "A B\tC", "A\nB\nC\n", "A\r\nB\r\nC", "A\rB\rC\r", "A,\nB,\nC,\n", "A,,B,C,",
	"\ufeffA\u00a0B\u200b C\n\x1a", "# nodes; all, really\nA # first\n\n  B\nC\n", "A, \\\n B, \\\n C",
	`"A,B,C"`, `'A B C'`, `"A","B","C"`, `'A';'B';'C'`, "“A”\n“B”\n“C”",
	`["A","B","C"]`, `["A ","","B","C"]`, "[\n  \"A\",\n  \"B\",\n  \"C\",\n]", `['A', 'B', 'C']`, "[A, B, C]", "[A,B,C]",
	"```json\n// the nodes\n[\"A\", \"B\", \"C\"]\n```", "- A\n- B\n- C", "---\nnodes:\n  - \"A\"\n  - B\n  - C", "nodes: [A, B, C]",
	"REDLOCK_NODES=A,B,C", "PORT=80\nexport REDLOCK_NODES=\"A B C\"\nDEBUG=1", "#REDLOCK_NODES=old\nREDLOCK_NODES='\nA\nB\nC\n'",
	`[ 'A', '', 'B', 'C', ]`, "redis:\n  nodes:\n  - A\n  - B\n  - C", "A\n# old:1\nB # since 12 May\nC",
}

func texts(entries []Entry) (all []string) {
	for _, e := range entries {
		all = append(all, e.Text)
	}
	return all
}

func inUTF16(text string, order binary.AppendByteOrder) (content []byte) {
	for _, unit := range utf16.Encode([]rune(text)) {
		content = order.AppendUint16(content, unit)
	}
	return content
}

func requireSameInEveryLayout(t *testing.T, nodes []string) {
	t.Helper()
	for _, layout := range layouts {
		requireSameInLayout(t, nodes, layout)
	}
}

func requireSameInLayout(t *testing.T, nodes []string, layout string) {
	t.Helper()
	for _, read := range listReaders {
		requireReadBack(t, nodes, layout, read)
	}
}

type listReader func(text string) ([]Entry, error)

// listReaders split a text as a value, and as a file in each encoding.
var listReaders = []listReader{
	Split,
	func(text string) ([]Entry, error) { return SplitFile([]byte(text)) },
	asUTF16File("\ufeff", binary.LittleEndian), asUTF16File("\ufeff", binary.BigEndian),
	asUTF16File("\n", binary.LittleEndian), asUTF16File("\n", binary.BigEndian),
}

func asUTF16File(prefix string, order binary.AppendByteOrder) listReader {
	return func(text string) ([]Entry, error) { return SplitFile(inUTF16(prefix+text, order)) }
}

func requireReadBack(t *testing.T, nodes []string, layout string, read listReader) {
	t.Helper()
	text := strings.NewReplacer("REDLOCK_NODES", "REDLOCK_NODES", "DEBUG", "DEBUG", "A", nodes[0], "B", nodes[1], "C", nodes[2]).Replace(layout)
	got, err := read(text)
	require.NoError(t, err, text)
	require.Equal(t, nodes, texts(got), text)
}

func TestEveryLayoutGivesTheSameNodes(t *testing.T) {
	for _, nodes := range []string{
		"a:1 b:2 c:3",
		"[::1]:1 [fe80::1%25eth0]:2 redis://[::2]",
		"u:p@a:1 u:p@b:2/0 u:p@c:3",
		"redis://u:p;w'd@a:1 valkeys://:1;2@b unix:///run/s?db=1",
		"redis://a:1?protocol=2 b:2 c:3",
		"a:1 b:2 redis://u:p@c:3",
		"redis+cluster://a:1?addr=b:2&votes=3 redis://c:3 redis+sentinel://d:4?master_name=m&password=p",
	} {
		requireSameInEveryLayout(t, strings.Fields(nodes))
	}
}

func TestAFileMayHaveCommasInsideAURL(t *testing.T) {
	for _, text := range []string{"redis://u:pa,ss@a:1", "redis://u:1,2@a", ":p@s,s@a:1", "unix:///a,b.sock", "redis://a?client_name=x,y"} {
		got, err := SplitFile([]byte("\n" + text))
		require.NoError(t, err)
		require.Equal(t, []Entry{{text, 2}}, got)
	}
}

func TestOutsideAFileEveryCommaSeparates(t *testing.T) {
	got, err := Split("a:1,u:p@b:2,unix:///s,c")
	require.NoError(t, err)
	require.Equal(t, []string{"a:1", "u:p@b:2", "unix:///s", "c"}, texts(got))
}

func TestWhatMayMeanOtherNodesIsRefused(t *testing.T) {
	for text, want := range map[string]string{
		"a:1\nOur Redis nodes":           "line 2: not all of it",
		"a:6379 primary":                 "line 1: not all of it",
		"a 6379":                         "line 1: it has a number",
		"a,6379":                         "line 1: it has a number",
		"first,a:6379":                   "line 1: not all of it",
		"redis://u:hunter2 x@a:1 y":      "line 1: not all of it",
		"redis+cluster://a:1,b:2,c:3":    "?addr=host:port",
		strings.Repeat("a:1\n", 100_000): "at most 1000",
		strings.Repeat("a:1;@", 100_000): "at most 1000",
	} {
		_, err := SplitFile([]byte(text))
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "hunter2")
	}
}

func TestAListIsNeverReadAsFewerOrOtherNodes(t *testing.T) {
	for text, want := range map[string]string{
		// This is how the shell leaves --nodes [a:1, b:2].
		"[a:1,":                                "not closed",
		`"a:1`:                                 "not closed",
		"[\n\"a:1\",\n\"b:2\"":                 "not closed",
		"REDLOCK_NODES=a:1\nREDLOCK_NODES=b:2": "only once",
		"a:1\nb:2\nREDLOCK_NODES=c:3":          "only once",
		"nodes:\n- a:1\nreplicas:\n- b:2":      "other settings",
		"nodes:\n- a:1\npassword: hunter2":     "other settings",
		"[redis]\na:1\nb:2":                    "other settings",
		"```a:1\nb:2":                          "not closed",
	} {
		t.Run(text, func(t *testing.T) {
			_, err := Split(text)
			require.ErrorContains(t, err, want)
			_, err = SplitFile([]byte(text))
			require.ErrorContains(t, err, want)
		})
	}
	for _, text := range []string{"password: hunter2", "host: 127.0.0.1\nport: 6379\npassword: hunter2"} {
		t.Run(text, func(t *testing.T) {
			_, err := SplitFile([]byte(text))
			require.ErrorContains(t, err, "other settings")
		})
	}
	// The second text has lost its line ends.
	for _, text := range []string{"a:1, #b:2, c:3", "a:1 # first b:2 # second c:3"} {
		t.Run(text, func(t *testing.T) {
			_, err := Split(text)
			require.ErrorContains(t, err, "follows a #")
		})
	}
}

// The same text may be one URL with a ; in its password. In a list it is refused, but a caller of
// Open has said that it is one node.
func TestANodeThatEndsUpInCredentialsIsRefusedOrWarnedOf(t *testing.T) {
	for text, warns := range map[string]bool{
		"a:1;u:hunter2@b:2":               true,
		"redis://10.0.0.1:1,:hunter2@b:2": true,
		"a:1;b:2;u:hunter2@c:3":           true,
		"a;u:hunter2@b":                   true,
		"a;u@b":                           true,
		"u:hunter2@a;u:hunter2@b":         true,
		"redis+cluster://a:1;:hunter2@b":  true,
		"a:1%3Bu:hunter2@b:2":             false,
		"u:1;hunter2@b:2":                 false,
		":1;u:hunter2@b:2":                false,
		"u:p;w:hunter2@b:2":               false,
		"u:p@ss;hunter2@b:2":              false,
		"cn=u,dc=x:hunter2@b:2":           false,
	} {
		t.Run(text, func(t *testing.T) {
			entries, err := SplitFile([]byte(text))
			_, warnings, parseErr := target.ParseURLs([]string{text})
			require.NoError(t, parseErr)
			if !warns {
				require.NoError(t, err)
				require.Equal(t, []string{text}, texts(entries))
				require.Empty(t, warnings)
				return
			}
			require.ErrorContains(t, err, "a node short")
			require.Len(t, warnings, 1)
			require.ErrorContains(t, warnings[0], "a node short")
			require.NotContains(t, warnings[0].Error(), "hunter2")
		})
	}
}

// Messages show the path of a socket.
func TestAPasswordIsNoPartOfTheSocketBeforeIt(t *testing.T) {
	for _, nodes := range []string{"unix:///run/s u:p@b:2 u:p@c:3", "unix://u:p;w:d@/run/s b:2/0 :p@c:3"} {
		requireSameInEveryLayout(t, strings.Fields(nodes))
	}
	got, err := Split("unix:/run/s;:p@b")
	require.NoError(t, err)
	require.Equal(t, []string{"unix:/run/s", ":p@b"}, texts(got))
}

func TestAQueryEndsWhereItWasMeantTo(t *testing.T) {
	for text, want := range map[string][]string{
		":p@a:1?db=1;:p@b:2?db=1;u:p@c:3": {":p@a:1?db=1", ":p@b:2?db=1", "u:p@c:3"},
		"redis+sentinel://a?password=p'":  {"redis+sentinel://a?password=p'"},
		"redis+sentinel://a?password=p]":  {"redis+sentinel://a?password=p]"},
		`"unix:///run/s'"`:                {"unix:///run/s'"},
	} {
		t.Run(text, func(t *testing.T) {
			got, err := SplitFile([]byte(text))
			require.NoError(t, err)
			require.Equal(t, want, texts(got))
		})
	}
}

// Whatever stands around a password, no error and no warning shows it.
func FuzzNoMessageShowsAPassword(f *testing.F) {
	const secret = "s3cr3t"
	for _, text := range []string{
		"redis://u:PW/x@a", "http://u:PW@a", "redis://u:1#PW@a", "unix://u:PW@", "redis://u:1?PW@a", "a:1,:PW@[::1]:1/2",
		"unix:///s,:PW@b", "redis+cluster://:PW@a?addr=b:1;votes=3", "redis+sentinel://a?master_name=m&password=PW", "a:1,x=PW",
	} {
		before, after, _ := strings.Cut(text, "PW")
		f.Add(before, after)
	}
	f.Fuzz(func(t *testing.T, before, after string) {
		text := before + secret + after
		inValue, err1 := Split(text)
		inFile, err2 := SplitFile([]byte(text))
		messages := []error{err1, err2}
		for _, list := range [][]string{{text, text}, texts(inValue), texts(inFile)} {
			nodes, warnings, err := target.ParseURLs(list)
			messages = append(append(messages, err), warnings...)
			for _, n := range nodes {
				require.NotEmpty(t, n.Addrs())
			}
		}
		for _, err := range messages {
			if err != nil {
				require.NotContains(t, err.Error(), secret)
			}
		}
	})
}

// Percent-encoded credentials come back as they were, from every kind of URL in every layout.
func FuzzCredentialsSurviveAList(f *testing.F) {
	for layout := range layouts {
		for reader := range listReaders {
			f.Add("user", "p,w;'\"# ]@/:%+&=\xff", uint16(6379), uint8(layout), uint8(reader))
		}
	}
	f.Fuzz(func(t *testing.T, user, password string, port uint16, layout, reader uint8) {
		// A byte of these becomes up to twelve in the list, so long ones take seconds.
		const longest = 32
		user, password = user[:min(len(user), longest)], password[:min(len(password), longest)]
		encode := func(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") }
		number := strconv.Itoa(max(int(port), 1))
		login, addr := encode(user)+":"+encode(password)+"@", "h:"+number
		list := []string{login + addr, "rediss+cluster://" + login + addr + "?votes=5",
			"valkey+sentinel://" + login + addr + "?master_name=m&password=" + encode(password)}
		read := listReaders[int(reader)%len(listReaders)]
		requireReadBack(t, list, layouts[int(layout)%len(layouts)], read)
		nodes, warnings, err := target.ParseURLs(list)
		require.NoError(t, err)
		require.Empty(t, warnings)
		server, cluster, sentinel := nodes[0].Server, nodes[1].Cluster, nodes[2].Sentinel
		want := []string{addr, user, password}
		require.Equal(t, want, []string{server.Addr, server.Username, server.Password})
		require.Equal(t, want, []string{cluster.Addrs[0], cluster.Username, cluster.Password})
		require.Equal(t, want, []string{sentinel.SentinelAddrs[0], sentinel.SentinelUsername, sentinel.SentinelPassword})
		require.Equal(t, password, sentinel.Password)
	})
}
