package releases

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const apidiffPackage = "golang.org/x/exp/cmd/apidiff@v0.0.0-20261211212107-2c960c75c82f"

func TestTheInterfaceOfEveryReleaseIsKept(t *testing.T) {
	forReleases(t, anyRelease, func(t *testing.T, old release) {
		before := commandLine(t, old)
		require.Contains(t, before, "redlock run --ttl VALUE", "the help was not understood")
		broken := append(missing(before, commandLine(t, checkout)), incompatibleChanges(t, old)...)
		for _, change := range missing(broken, old.exceptions) {
			t.Errorf("not kept: %s", change)
		}
		assert.Empty(t, missing(old.exceptions, broken), "exceptions that are not needed")
	})
}

// missing returns the elements of want that are not in got.
func missing(want, got []string) []string {
	return slices.DeleteFunc(slices.Clone(want), func(s string) bool { return slices.Contains(got, s) })
}

// incompatibleChanges returns what apidiff finds in the public packages of a release.
func incompatibleChanges(t *testing.T, old release) (changes []string) {
	apidiff := buildOnce(t, "apidiff", func() string {
		output(t, buildDir, "env", "GOBIN="+cachePath(t, "bin"), "go", "install", apidiffPackage)
		return cachePath(t, "bin/apidiff")
	})
	api := func(r release, dir string) string {
		return buildOnce(t, path.Join(r.revision, "api", dir, "export"), func() string {
			file := filepath.Join(buildDir, r.revision+"-"+strings.ReplaceAll(dir, "/", "-")+".api")
			output(t, filepath.Join(r.source(t), dir), apidiff, "-w", file, ".")
			return file
		})
	}
	packages := publicPackages(t, old)
	require.Subset(t, packages, []string{".", "redlocktest"})
	for _, dir := range packages {
		for line := range strings.Lines(output(t, buildDir, apidiff, "-incompatible", api(old, dir), api(checkout, dir))) {
			change := strings.TrimSpace(strings.TrimPrefix(line, "- "))
			if dir != "." {
				change = dir + ": " + change
			}
			changes = append(changes, change)
		}
	}
	return changes
}

// publicPackages returns the directories that users import, in all modules.
func publicPackages(t *testing.T, r release) (dirs []string) {
	require.NoError(t, fs.WalkDir(os.DirFS(r.source(t)), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains([]string{"cmd", "integration", "internal", "testdata"}, entry.Name()):
			return fs.SkipDir
		case entry.IsDir() && path.Dir(name) == "examples" && entry.Name() != "payments":
			return fs.SkipDir // users copy these
		case path.Ext(name) == ".go" && !slices.Contains(dirs, path.Dir(name)):
			dirs = append(dirs, path.Dir(name))
		}
		return nil
	}))
	return dirs
}

var (
	commandsInHelp = regexp.MustCompile(`(?s)\nAvailable Commands:\n(.*?)\n\n`)
	flagInHelp     = regexp.MustCompile(`(?m)^  (?:(-\w), |    )(--[\w-]+)( \S+)?  .*?(?:\(default (\S+)\))?$`)
)

// commandLine lists a command and its subcommands with their flags, shorthands and defaults, as
// --help shows them.
func commandLine(t testing.TB, r release, words ...string) []string {
	name := strings.Join(append([]string{"redlock"}, words...), " ")
	help := output(t, buildDir, r.command(t), append(words, "--help")...)
	list := []string{name}
	for _, match := range flagInHelp.FindAllStringSubmatch(help, -1) {
		shorthand, flag, value, standard := match[1], name+" "+match[2], match[3], match[4]
		if shorthand != "" {
			list = append(list, flag+" is also "+shorthand)
		}
		if standard != "" {
			list = append(list, flag+" defaults to "+standard)
		}
		if value != "" {
			flag += " VALUE"
		}
		list = append(list, flag)
	}
	if match := commandsInHelp.FindStringSubmatch(help); match != nil {
		for line := range strings.Lines(match[1]) {
			list = append(list, commandLine(t, r, append(words, strings.Fields(line)[0])...)...)
		}
	}
	return list
}
