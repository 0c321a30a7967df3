package cli_test

import (
	"go/parser"
	"go/token"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/cli/admin"
	"github.com/redlock/redlock/internal/cli/drill"
	"github.com/redlock/redlock/internal/cli/run"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestMain(m *testing.M) { clitest.Main(m, run.Commands, admin.Commands, drill.Commands) }

// The help lists all flags, and the manual only those that a task needs.
func TestTheManualNamesOnlyFlagsThatExist(t *testing.T) {
	flags, s := map[string]bool{"help": true}, cli.Streams{}
	for _, cmd := range slices.Concat(run.Commands(s), admin.Commands(s), drill.Commands(s)) {
		cmd.Flags().VisitAll(func(f *pflag.Flag) { flags[f.Name] = true })
	}
	for _, page := range []string{"command", "drills", "recipes", "operations"} {
		named := regexp.MustCompile("`--([a-z-]+)").FindAllStringSubmatch(clitest.ReadFile(t, "../../docs/"+page+".md"), -1)
		require.NotEmpty(t, named, page)
		for _, flag := range named {
			assert.True(t, flags[flag[1]], "%s.md names --%s", page, flag[1])
		}
	}
}

func TestThePackageCommentNamesEveryCommand(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), "../../cmd/redlock/main.go", nil, parser.PackageClauseOnly|parser.ParseComments)
	require.NoError(t, err)
	s := cli.Streams{}
	for _, cmd := range slices.Concat(run.Commands(s), admin.Commands(s), drill.Commands(s)) {
		if !cmd.Hidden {
			assert.Regexp(t, `(?m)^\t`+cmd.Name()+`  +\w`, file.Doc.Text())
		}
	}
}

func TestWrongFilesForTLSAreNamed(t *testing.T) {
	good, expired := clitest.IssueCertificate(t, time.Now().Add(time.Hour)), clitest.IssueCertificate(t, time.Now().Add(-time.Hour))
	cert := clitest.ReadFile(t, good.Cert)
	half := clitest.TempFile(t, cert+cert[:len(cert)/2])
	damaged := clitest.TempFile(t, strings.Replace(cert, "\nMII", "\nAAA", 1))
	locked := clitest.TempFile(t, "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n")
	for name, c := range map[string]struct {
		url  string
		f    cli.TLSFiles
		want string
	}{
		"no TLS":               {"redis://a:1", cli.TLSFiles{CACert: good.CACert}, "node 1 of 1 has no TLS: begin its URL with rediss://"},
		"no file":              {"rediss://a:1", cli.TLSFiles{CACert: "/no/file"}, "--cacert (or REDLOCK_TLS_CACERT): open /no/file: "},
		"no certificate":       {"rediss://a:1", cli.TLSFiles{CACert: good.Key}, "has no certificate"},
		"half a file":          {"rediss://a:1", cli.TLSFiles{CACert: half}, "is cut off"},
		"damaged":              {"rediss://a:1", cli.TLSFiles{CACert: damaged}, "is damaged"},
		"no key":               {"rediss://a:1", cli.TLSFiles{Cert: good.Cert}, "give both"},
		"no certificate to it": {"rediss://a:1", cli.TLSFiles{Key: good.Key}, "give both"},
		"another key":          {"rediss://a:1", cli.TLSFiles{Cert: good.Cert, Key: expired.Key}, "is not the key of the certificate"},
		"a key with a lock":    {"rediss://a:1", cli.TLSFiles{Cert: good.Cert, Key: locked}, "has a passphrase"},
		"expired":              {"rediss://a:1", cli.TLSFiles{Cert: expired.Cert, Key: expired.Key}, "expired on"},
	} {
		_, err := cli.NodeList{URLs: []string{c.url}, TLS: c.f}.Parse()
		require.ErrorContains(t, err, c.want, name)
		require.NotContains(t, err.Error(), "\n")
	}
	_, err := cli.NodeList{URLs: []string{"rediss://a:1"}, TLS: good}.Parse()
	require.NoError(t, err)
}

func TestEveryDurationMayBeSeconds(t *testing.T) {
	s := cli.Streams{}
	for _, cmd := range slices.Concat(run.Commands(s), admin.Commands(s), drill.Commands(s)) {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() == "duration" {
				help, _ := clitest.Execute(t, cli.ExitOK, cmd.Name(), "--"+f.Name, "1.5", "--help")
				require.NotContains(t, help, "(default 0s)")
				require.NotContains(t, help, "(default )")
				_, said := clitest.Execute(t, cli.ExitUsage, cmd.Name(), "--"+f.Name, "1d")
				require.Contains(t, said, "1h30m")
			}
		})
	}
	_, said := clitest.Execute(t, cli.ExitUsage, clitest.RunTrue("k --nodes 127.0.0.1:1 --ttl 45")...)
	require.Contains(t, said, "--ttl 45s")
}

func TestTheShellCompletesANode(t *testing.T) {
	out, _ := clitest.Execute(t, cli.ExitOK, "__complete", "ready", "--nodes", "127.0.0.1:1", "--node", "")
	require.Contains(t, out, "127.0.0.1:1\n")
}
