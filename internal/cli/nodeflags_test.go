package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"
)

func TestPasswordsInAListAreSeen(t *testing.T) {
	for _, list := range []string{
		"redis://:secret@a:6379",
		"redis://user:secret@a:6379",
		"redis://a:6379,redis://user:secret@b:6379",
		"redis://user:secret@a:6379,redis://b:6379",
		"redis://user:sec,ret@a:6379",
		"redis://user:sec/ret@a:6379",
		"redis://user:sec//ret@a:6379",
		"redis://user:sec@ret@a:6379",
		"redis://user:sec ret@a:6379",
		"user:secret@a:6379",
		":secret@a:6379,b:6379",
		"unix://user:secret@/tmp/s",
		"redis://a:6379?password=secret",
		"redis://a:6379?x=1&PassWord=secret",
		"redis://a?auth[]=secret",
		"redis://secret@a",
		"redis://sec/ret@a",
		"secret@a:6379",
		"unix://secret@/tmp/s",
		"unix:///tmp/s,secret@b:6379",
	} {
		require.True(t, hasPassword(list), list)
	}
	for _, list := range []string{
		"a:6379,b:6379",
		"redis://a:6379,redis://b:6379,c:6379",
		"me@example.com",
		"rediss://[::1]:6379/2?protocol=2",
		"a:1,unix:///tmp/a@b.sock,unix:/tmp/c@d.sock?db=1",
	} {
		require.False(t, hasPassword(list), list)
	}
}

func TestHelpNamesTheEnvironmentWhereItIsRead(t *testing.T) {
	set := pflag.NewFlagSet("", pflag.ContinueOnError)
	(&NodeFlags{UseEnv: true}).Register(set)
	require.Contains(t, set.Lookup("nodes").Usage, "(default: "+EnvNodes+")")
}

func TestARefusedPasswordIsNotRepeated(t *testing.T) {
	s := NodeFlags{list: []string{"redis://a:1", "redis://u:hunter2@b:1"}, UseEnv: true}
	_, err := s.Read()
	require.ErrorContains(t, err, EnvNodes)
	require.NotContains(t, err.Error(), "hunter2")
}

func TestNodesComeFromOneSource(t *testing.T) {
	file := filepath.Join(t.TempDir(), "nodes")
	require.NoError(t, os.WriteFile(file, []byte("# five of them\r\nredis://u:p%23w@a:1\r\n\r\n  b:2   # the second\n"), 0o600))
	t.Setenv(EnvNodes, "c:3, redis://u:p@d:4\n\te:5 ")
	for _, c := range []struct {
		name string
		s    NodeFlags
		want []string
	}{
		{"environment", NodeFlags{UseEnv: true}, []string{"c:3", "redis://u:p@d:4", "e:5"}},
		{"environment that does not count", NodeFlags{}, nil},
		{"flag before environment", NodeFlags{list: []string{"a:1,unix:///s", "b:2"}, UseEnv: true}, []string{"a:1", "unix:///s", "b:2"}},
		{"file before environment", NodeFlags{file: file, UseEnv: true}, []string{"redis://u:p%23w@a:1", "b:2"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, err := c.s.Read()
			require.NoError(t, err)
			require.Equal(t, c.want, got.URLs)
		})
	}
	_, err := (&NodeFlags{list: []string{"a:1"}, file: file}).Read()
	require.ErrorContains(t, err, "not both")
	_, err = (&NodeFlags{file: file + ".no"}).Read()
	require.ErrorContains(t, err, "--nodes-file")
}

func TestPortsWithoutTheirHostAreRefusedFromEverySource(t *testing.T) {
	const list = "127.0.0.1:7001,7002,7003"
	file := filepath.Join(t.TempDir(), "nodes")
	require.NoError(t, os.WriteFile(file, []byte(strings.ReplaceAll(list, ",", "\n")), 0o600))
	t.Setenv(EnvNodes, list)
	for _, s := range []NodeFlags{{UseEnv: true}, {list: []string{list}}, {list: strings.Split(list, ",")}, {file: file}} {
		_, err := s.Read()
		require.ErrorContains(t, err, "neither a scheme nor a port")
	}
}

func TestMessagesAboutAFileNameTheLine(t *testing.T) {
	read := func(text string) (NodeList, error) {
		file := filepath.Join(t.TempDir(), "nodes")
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		return (&NodeFlags{file: file, UseEnv: true}).Read()
	}
	for text, want := range map[string]string{
		"# nodes\n\na:1\nb:2\nredis://u:hunter2@c:x\n": "node 3 of 3 (line 5 of ",
		"a:1\nredis://u:hunter2@b:2 the second\n":      "line 2",
		"":          "is empty",
		"# later\n": "is empty",
	} {
		_, err := read(text)
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "hunter2")
	}
	_, err := read("a:1\n\na:1\nb:1")
	require.Regexp(t, "line 3 .* has the same address as .*line 1 ", err)
}

func TestAHugeFileIsRefusedUnread(t *testing.T) {
	file := filepath.Join(t.TempDir(), "dump")
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	require.NoError(t, os.Truncate(file, 2*maxFile))
	for _, s := range []NodeFlags{{file: file}, {list: []string{"rediss://a"}, tls: TLSFiles{CACert: file}}} {
		list, err := s.Read()
		if err == nil {
			_, err = list.Parse()
		}
		require.ErrorContains(t, err, "limit of 4 MiB")
	}
}

func TestEveryPasswordOfAListIsRedacted(t *testing.T) {
	n := Nodes{List: NodeList{URLs: []string{"redis://u:p%40w@a:1", "redis+sentinel://:s@a:1?master_name=m&password=x%2By", "lone@b:1"}}}
	require.Equal(t, "*** *** *** *** *** *** user a:1 says", n.RedactOutput("p%40w p@w s x%2By x+y lone user a:1 says"))
	require.Equal(t, "*** *** *** *** *** lone user a:1 says", n.Redact("p%40w p@w s x%2By x+y lone user a:1 says"))
}

func TestMessagesNameFlags(t *testing.T) {
	for text, want := range map[string]string{
		"or accept the risk with WithEvictionAllowed":                        "or accept the risk with --eviction-allowed",
		"set WithRestartGuard(45s) or more":                                  "set --guard 45s or more",
		"the same nodes, WithQuorum and WithFailover for all":                "the same nodes, --quorum and --failover for all",
		"use a URL (or, in Go, a client), or wait (in Go, with WithMaxWait)": "use a URL, or wait",
		`"a (in Go, b)" is held`:                                             `"a (in Go, b)" is held`,
		`"WithTTL" is held; WithUnknown(1) and WithTTL(1s) are`:              `"WithTTL" is held; WithUnknown(1) and --ttl 1s are`,
	} {
		require.Equal(t, want, NameFlags(text))
	}
}

func TestASplitListIsToldFromKeys(t *testing.T) {
	for line, refused := range map[string]bool{
		"a:6379, b:6379, c:6379 k":     true,
		"a, b, c k":                    true,
		"a:6379,b:6379, c:6379 k":      true,
		"a:7001, k a:7002,a:7003":      true,
		"a:6379 ,b:6379 ,c:6379 k":     true,
		"a:1; b:1; c:1 k":              true,
		"a, valkey://b k":              true,
		"a , b , c k":                  true,
		"a, [::1]:7002 k":              true,
		"a, rediss://:hunter2@b k":     true,
		"a:7001, 7002 k":               true,
		"a:7001, 42 k":                 false,
		"a:6379, account:1 account:2":  false,
		"a:6379,b:6379,c:6379, b:6379": false,
		"a:6379 b:6379 c:6379":         false,
		"a:6379 x, y,z ,w":             false,
		"a:6379, 100% https://b/c":     false,
	} {
		args := strings.Fields(line)
		err := (&NodeFlags{list: args[:1]}).CheckSplitList(args[1:])
		require.Equal(t, refused, err != nil, "--nodes %s", line)
		if refused {
			require.NotContains(t, err.Error(), "hunter2")
		}
	}
}
