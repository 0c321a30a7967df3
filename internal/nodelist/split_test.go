package nodelist

import (
	"encoding/binary"
	"net/url"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/redlock/redlock/internal/target"
	"github.com/stretchr/testify/require"
)

// layouts are ways to write the nodes A, B and C.
var layouts = []string{
	"A,B,C", "A;B;C", "A, B, C", "A ; B ; C;", "A B\tC", "A\u00a0B\u00a0C\u00a0# last", "A,,B,C,",
	"A\nB\nC\n", "A\r\nB\r\nC", "A\rB\rC\r", "A\r\nB\nC \n  \n\n", "A,\nB,\nC,\n", "A\n, B\n, C", "\ufeffA\nB\nC",
	"# nodes; all, really\nA # it's first\n\n  B\nC\n", "A\r# old:1\rB # since 12 May\rC", "#REDLOCK_NODES=old\nA,B,C",
	`"A,B,C"`, `'A B C'`, `"A","B","C"`, `'A';'B';'C'`, `"A", "", "B", "C"`, "'\nA\nB\nC\n'",
}

func texts(entries []Entry) (all []string) {
	for _, e := range entries {
		all = append(all, e.Text)
	}
	return all
}

type listReader func(text string) ([]Entry, error)

// listReaders split a text as a value, and as a file in each encoding.
var listReaders = []listReader{
	Split,
	func(text string) ([]Entry, error) { return SplitFile([]byte(text)) },
	asUTF16File(binary.LittleEndian), asUTF16File(binary.BigEndian),
}

func asUTF16File(order binary.AppendByteOrder) listReader {
	return func(text string) ([]Entry, error) {
		var content []byte
		for _, unit := range utf16.Encode([]rune("\ufeff" + strings.TrimPrefix(text, "\ufeff"))) {
			content = order.AppendUint16(content, unit)
		}
		return SplitFile(content)
	}
}

// parse does what the command does with a text.
func (read listReader) parse(text string) ([]target.URL, error) {
	entries, err := read(text)
	if err != nil {
		return nil, err
	}
	return target.ParseURLs(texts(entries))
}

func fill(layout string, nodes []string) string {
	return strings.NewReplacer("REDLOCK_NODES", "REDLOCK_NODES", "A", nodes[0], "B", nodes[1], "C", nodes[2]).Replace(layout)
}

func requireReadBack(t *testing.T, nodes []string, layout string, read listReader) {
	t.Helper()
	text := fill(layout, nodes)
	got, err := read(text)
	require.NoError(t, err, text)
	require.Equal(t, nodes, texts(got), text)
}

func TestEveryLayoutGivesTheSameNodes(t *testing.T) {
	for _, list := range []string{
		"a:1 b:2 c:3",
		"[::1]:1 [fe80::1%25eth0]:2 redis://[::2]",
		"u:p@a:1 u:p@b:2/0 u:p@c:3",
		"redis://u:p=w'd@a:1 valkeys://:1%3B2@b unix:///run/s?db=1",
		"redis://a:1 b:2 c:3",
		"a:1 redis://u:p@b:2 c:3",
		"a:1 rediss://b:2 redis://c:3",
		"redis+cluster://a:1?addr=b:2 redis://c:3 redis+sentinel://d:4?master_name=m&password=p",
	} {
		nodes := strings.Fields(list)
		_, err := target.ParseURLs(nodes)
		require.NoError(t, err)
		for _, layout := range layouts {
			for _, read := range listReaders {
				requireReadBack(t, nodes, layout, read)
			}
		}
	}
}

func TestAnEntryKnowsItsLine(t *testing.T) {
	for _, read := range listReaders {
		got, err := read("# nodes\r\n\ra:1, b:2\n\nc:3")
		require.NoError(t, err)
		require.Equal(t, []Entry{{"a:1", 3}, {"b:2", 3}, {"c:3", 5}}, got)
	}
}

func TestAQuoteThatClosesNothingStays(t *testing.T) {
	got, err := Split(`"unix:///run/s'" redis+sentinel://a?password=p'`)
	require.NoError(t, err)
	require.Equal(t, []string{"unix:///run/s'", "redis+sentinel://a?password=p'"}, texts(got))
}

func TestAnythingElseIsRefused(t *testing.T) {
	const noNode, loadIt = "neither a scheme nor a port: write host:port or redis://", `line \d: it sets a variable.*set -a`
	for text, want := range map[string]string{
		// A bare word is no host.
		"a,b,c":                "node 1 of 3: it has " + noNode,
		"a:1\nOur Redis nodes": noNode,
		"a:6379 primary":       "node 2 of 2: it has " + noNode,
		"10.0.0.1 6379":        noNode,
		"[::1]":                noNode,
		"${DSN}":               noNode,

		// No entry inherits from its neighbour.
		"127.0.0.1:7001,7002,7003":    noNode,
		"a,b,c:7000":                  noNode,
		"a:7001,:7002":                "no host",
		"10.0.0.1:6379,.2:6379":       "no host name",
		"rediss://a:1,b:2,c:3":        "several hosts",
		"rediss://:hunter2@a:1, b:2":  "several hosts",
		"redis://:hunter2@a:1 , b:2":  "several hosts",
		"redis://a:1, b:2/2":          "several hosts",
		`"redis://:hunter2@a:1,b:2"`:  "several hosts",
		"redis://a:1,b:2,c:3/2":       "several hosts",
		"redis+cluster://a:1,b:2,c:3": `\?addr=host:port`,

		// Other formats.
		`["a:1", "b:2"]`:  "line 1: .*without quotes or brackets",
		"[a:1,":           "node 1 of 1",
		"- a:1\n- b:2":    noNode,
		"nodes: a:1":      noNode,
		"[redis]\na:1":    noNode,
		"a:1, \\\n b:2":   noNode,
		"a:1\n;old:2":     "line 2: .*comment with #",
		"a:1\n//old:2":    "node 2 of 2",
		"a:1#b:2":         "%23",
		"a\x00:\x001\x00": noNode, // UTF-16 without its mark

		// Environment files.
		"REDLOCK_NODES=a:1,b:2,c:3\nAWS_S3":             loadIt,
		"REDLOCK_NODES=a:1,b:2,c:3\n;old:6379":          loadIt,
		"REDLOCK_NODES=a:1\nREDLOCK_BEST_EFFORT=1":      loadIt,
		"REDLOCK_NODES=${DSN}":                          loadIt,
		"AWS_S3\nexport REDLOCK_NODES=\":hunter2@a:1\"": loadIt,

		// Nodes may be missing, or cut.
		"a:1\n'b:2\nc:3":                     "line 2: a quote is not closed",
		`"a:1`:                               "not closed",
		"redis://u:12,hunter2@a:1":           "%2C",
		"redis://u:12;x:hunter2@a:1":         "%3B",
		"redis://u:12 hunter2@a:1":           "%20",
		"redis://:hunter2,x@a":               "%2C",
		"redis+cluster://a?db=0;votes=3":     "join its parameters with &",
		strings.Repeat("a:1\n", 10_000):      "at most 1000",
		strings.Repeat("a:1;@", 10_000):      "at most 1000",
		strings.Repeat("hunter2", 99) + ":1": "no host name",
	} {
		for _, read := range listReaders {
			_, err := read.parse(text)
			require.Error(t, err, "%.50q", text)
			require.Regexp(t, want, err.Error(), "%.50q", text)
			require.NotContains(t, err.Error(), "hunter2")
		}
	}
}

func TestNoLayoutDialsANodeWithoutTheTLSOfItsList(t *testing.T) {
	for _, list := range []string{"rediss://a:1 b:2 c:3", "redis://a:1 valkeys://b:2?db=1 c:3", "rediss://a:1 rediss://b:2 c:3"} {
		nodes := strings.Fields(list)
		_, err := target.ParseURLs(nodes)
		require.ErrorContains(t, err, "write rediss:// before it", list)
		for _, layout := range layouts {
			for _, read := range listReaders {
				_, err := read.parse(fill(layout, nodes))
				require.Regexp(t, "several hosts|write rediss:// before it", err, layout)
			}
		}
	}
	_, err := target.ParseURLs([]string{"rediss+cluster://a:1", ":hunter2@b:2"})
	require.ErrorContains(t, err, "node 2 of 2 has no scheme")
	require.NotContains(t, err.Error(), "hunter2")
}

func TestAListTakesMemoryOnlyForItsEntries(t *testing.T) {
	const size = 4 << 20
	for _, filler := range []string{"\n", "\r", "\r\n", " \n", "#\n", ",\n", ",", " , ", "a,", "a\n", `"" `, "&"} {
		text := "redis://a:1?" + strings.Repeat(filler, size/len(filler))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, _ = listReader(Split).parse(text)
		runtime.ReadMemStats(&after)
		require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(12*size), "%q", filler)
	}
}

func TestAValueWhoseLinesWereJoinedLosesNoNodeToAComment(t *testing.T) {
	for _, text := range []string{"a:1, #old, b:2, c:3", "a:1 # first b:2 # second c:3", "a:1 # first,redis://b", "a:1, #b:2"} {
		_, err := Split(text)
		require.ErrorContains(t, err, "follows a #", text)
	}
}

// Percent-encoded credentials come back as they were, from every kind of URL in every layout.
func FuzzCredentialsSurviveAList(f *testing.F) {
	for layout := range layouts {
		for reader := range listReaders {
			f.Add("user", "p,w;'\"# ]@/:%+&=\xff", uint16(6379), uint8(layout), uint8(reader))
		}
	}
	f.Fuzz(func(t *testing.T, user, password string, port uint16, layout, reader uint8) {
		encode := func(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") }
		number := strconv.Itoa(max(int(port), 1))
		login, addr := encode(user)+":"+encode(password)+"@", "h:"+number
		list := []string{"redis://" + login + addr, "rediss+cluster://" + login + addr + "?votes=5",
			"valkey+sentinel://" + login + addr + "?master_name=m&password=" + encode(password)}
		read := listReaders[int(reader)%len(listReaders)]
		requireReadBack(t, list, layouts[int(layout)%len(layouts)], read)
		nodes, err := target.ParseURLs(list)
		require.NoError(t, err)
		server, cluster, sentinel := nodes[0].Server, nodes[1].Cluster, nodes[2].Sentinel
		want := []string{addr, user, password}
		require.Equal(t, want, []string{server.Addr, server.Username, server.Password})
		require.Equal(t, want, []string{cluster.Addrs[0], cluster.Username, cluster.Password})
		require.Equal(t, want, []string{sentinel.SentinelAddrs[0], sentinel.SentinelUsername, sentinel.SentinelPassword})
		require.Equal(t, password, sentinel.Password)
	})
}
