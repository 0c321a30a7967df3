package drill

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

const oneLock = `{"at":1,"kind":"acquired","client":"A","hold":"a","resources":["r"],"fence":1,"deadline":9}`

// spellings returns paths that lead to an existing file.
func spellings(t *testing.T, path string) []string {
	dir := t.TempDir()
	require.NoError(t, os.Link(path, dir+"/hard"))
	all := []string{path, filepath.Dir(path) + "/./" + filepath.Base(path), dir + "/hard"}
	if symlink(t, path, dir+"/soft") && symlink(t, filepath.Dir(path), dir+"/dir") {
		all = append(all, dir+"/soft", dir+"/dir/"+filepath.Base(path))
	}
	return all
}

// symlink makes a symbolic link. It returns false on a Windows that gives this user none.
func symlink(t *testing.T, target, link string) bool {
	err := os.Symlink(target, link)
	if _, missing := os.Lstat(link); missing != nil && runtime.GOOS == "windows" {
		return false
	}
	require.NoError(t, err)
	return true
}

func TestAReportOfNothingIsRefused(t *testing.T) {
	for text, says := range map[string]string{
		"":                  "no records",
		"\n\n":              "no records",
		oneLock[:20]:        "no records",
		"[" + oneLock + "]": "JSON array",
		"{}":                "not a record",
	} {
		history, page := filepath.Join(t.TempDir(), "h"), clitest.TempFile(t, "the last page")
		require.NoError(t, os.WriteFile(history, []byte(text), 0o600))
		_, errs := clitest.Execute(t, cli.ExitUsage, "report", history, "-o", page)
		require.Contains(t, errs, says, text)
		require.Contains(t, errs, history)
		require.Contains(t, clitest.ReadFile(t, page), "the last page")
	}
}

func TestAReportWithoutALockSaysThatItCheckedNothing(t *testing.T) {
	page := filepath.Join(t.TempDir(), "page.html")
	_, errs := clitest.Execute(t, cli.ExitOK, "report", clitest.TempFile(t, `{"at":1,"kind":"failed","client":"A"}`), "-o", page)
	require.Contains(t, errs, "nothing to check")
	require.Contains(t, clitest.ReadFile(t, page), "nothing to check")

	_, errs = clitest.Execute(t, cli.ExitOK, "report", clitest.TempFile(t, oneLock, ""), clitest.TempFile(t), "-o", page)
	require.Empty(t, errs)
}

func TestAReportOverwritesNoHistory(t *testing.T) {
	history, other := clitest.TempFile(t, "", oneLock), clitest.TempFile(t, oneLock)
	for _, out := range spellings(t, history) {
		_, errs := clitest.Execute(t, cli.ExitUsage, "report", other, history, "-o", out)
		require.Contains(t, errs, "are the same file")
	}
	// This is what report -o *.jsonl expands to.
	_, errs := clitest.Execute(t, cli.ExitUsage, "report", "-o", other, history)
	require.Contains(t, errs, "is a history")
	require.Contains(t, clitest.ReadFile(t, history), oneLock)
	require.Contains(t, clitest.ReadFile(t, other), oneLock)
}

func TestADrillOverwritesNoInput(t *testing.T) {
	nodes, pem := clitest.TempFile(t, "127.0.0.1:1"), clitest.TempFile(t, "a key")
	for _, output := range []string{"--report", "--json", "--history"} {
		for _, out := range spellings(t, nodes) {
			_, errs := clitest.Execute(t, cli.ExitUsage, "drill", "flush", "--nodes-file", nodes, output, out)
			require.Contains(t, errs, "are the same file")
		}
		for _, input := range []string{"--cacert", "--cert", "--key"} {
			_, errs := clitest.Execute(t, cli.ExitUsage, "drill", "flush", "--nodes-file", nodes, input, pem, output, pem)
			require.Contains(t, errs, "are the same file")
		}
	}
}

func TestTheOutputsOfADrillDoNotShareAFile(t *testing.T) {
	dir := t.TempDir()
	alias := dir + "/./out"
	if symlink(t, dir+"/out", dir+"/link") {
		alias = dir + "/link"
		defer require.FileExists(t, alias)
	}
	_, errs := clitest.Execute(t, cli.ExitUsage, "drill", "nonsense", "--report", alias, "--history", dir+"/out")
	require.Contains(t, errs, "are the same file")
	require.NoFileExists(t, dir+"/out", "a drill that has not begun leaves no empty file")

	_, errs = clitest.Execute(t, cli.ExitUsage, "drill", "nonsense", "--report", os.DevNull, "--json", os.DevNull)
	require.Contains(t, errs, "there is no scenario")
}

func TestAnEmptyListOfNodesDoesNotMeanEmbeddedNodes(t *testing.T) {
	for _, args := range [][]string{{"--nodes-file", ""}, {"--nodes-file="}, {"--nodes", ""}, {"--nodes", " ,"}, {"--nodes-file", clitest.TempFile(t, "# none")}} {
		_, errs := clitest.Execute(t, cli.ExitUsage, append([]string{"drill", "nonsense"}, args...)...)
		require.Contains(t, errs, "is empty", args)
	}
}

func TestAHistoryThatIsNamedTwiceCountsOnce(t *testing.T) {
	history, page := clitest.TempFile(t, oneLock), filepath.Join(t.TempDir(), "page.html")
	clitest.Execute(t, cli.ExitOK, "report", "-o", page, history)
	once := clitest.ReadFile(t, page)
	clitest.Execute(t, cli.ExitOK, append([]string{"report", "-o", page}, spellings(t, history)...)...)
	require.Equal(t, once, clitest.ReadFile(t, page))
}

func TestAReportOfAWrongHistoryFails(t *testing.T) {
	dir := t.TempDir()
	var now time.Duration // on Windows, all records could fall within one tick of the machine's clock
	advancing := func() time.Duration { now += time.Millisecond; return now }
	h, err := redlocktest.OpenHistory(filepath.Join(dir, "h"), redlocktest.WithClock(advancing))
	require.NoError(t, err)
	for _, c := range []string{"A", "B"} {
		h.Add(redlocktest.Record{Kind: redlocktest.Acquired, Client: c, Hold: c, Resources: []string{"r"}, Fence: 1, Deadline: h.Now() + time.Minute})
		h.Add(redlocktest.Record{Kind: redlocktest.Checked, Client: c, Hold: c, Resources: []string{"r"}})
	}
	h.Add(redlocktest.Record{Kind: redlocktest.Checked, Client: "A", Hold: "A", Resources: []string{"r"}})
	require.NoError(t, h.Close())
	out := filepath.Join(dir, "page.html")
	clitest.Execute(t, cli.ExitFailed, "report", "-o", out, filepath.Join(dir, "h"))
	page := clitest.ReadFile(t, out)
	require.Contains(t, page, "Violation 1: exclusive")
}
