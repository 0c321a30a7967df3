//go:build linux || darwin

package drill

import (
	"encoding/json"
	"html"
	"path/filepath"
	"strings"
	"testing"
	"time"
	_ "time/tzdata" // for the TZ of a drill, on a machine without zones

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// files are the page and the JSON of a drill.
type files struct {
	t          *testing.T
	page, json string
}

func newFiles(t *testing.T) files {
	dir := t.TempDir()
	return files{t, filepath.Join(dir, "page.html"), filepath.Join(dir, "result.json")}
}

func (f files) flags() string { return " --report " + f.page + " --json " + f.json }

// requireBesideTheVerdict requires each text after the last promise in the terminal, in the page's
// header, and outside the scenarios of the JSON. No output may have the password of a team.
func (f files) requireBesideTheVerdict(r *clitest.Process, texts ...string) {
	f.t.Helper()
	out, page, result := r.Stdout.String(), clitest.ReadFile(f.t, f.page), clitest.ReadFile(f.t, f.json)
	require.NotRegexp(f.t, `hun\S*ter2`, out+r.Stderr.String()+page+result)
	paragraphs := strings.Split(out, "\n\n")
	header, _, _ := strings.Cut(page, "</header>")
	top, _, _ := strings.Cut(result, `"scenarios"`)
	for _, text := range texts {
		require.Contains(f.t, oneLine(paragraphs[len(paragraphs)-2]), text)
		require.Contains(f.t, html.UnescapeString(header), text)
		require.Contains(f.t, top, text)
	}
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

// evidence is what --json says of the whole drill.
type evidence struct {
	Verdict, Version string
	Began            time.Time
	Embedded         bool
	Nodes            []struct{ Name, Version string }
}

func (f files) evidence() (e evidence) {
	require.NoError(f.t, json.Unmarshal([]byte(clitest.ReadFile(f.t, f.json)), &e))
	return e
}

func TestADrillSaysThatItIgnoresTheNodesInTheEnvironment(t *testing.T) {
	t.Parallel()
	ns, files := redlocktest.Start(t, 3), newFiles(t)
	r := clitest.Launch(t, ns, strings.Fields("drill lost-reply"+roomy+files.flags()))
	r.RequireExit(cli.ExitOK)
	for _, n := range ns.All() {
		require.Zero(t, n.Requests(""), "it was asked")
	}
	files.requireBesideTheVerdict(r, "embedded", "a drill ignores REDLOCK_NODES")
	require.True(t, files.evidence().Embedded)
}

func TestADrillSaysWhatWasDrilledWhenAndByWhichVersion(t *testing.T) {
	t.Parallel()
	for name, scenario := range map[string]string{"the tour": "--ttl 4s", "a scenario": "lost-reply" + roomy} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g, files, began := newTeam(t, 3), newFiles(t), time.Now().Truncate(time.Second)
			r := clitest.Launch(t, nil, strings.Fields("drill --nodes-file "+g.file()+" "+scenario+files.flags()), clitest.Env("TZ=Asia/Kolkata"))
			r.RequireExit(cli.ExitOK)
			e := files.evidence()
			require.Equal(t, "pass", e.Verdict)
			require.False(t, e.Embedded)
			require.WithinRange(t, e.Began, began, time.Now())
			require.Equal(t, cli.Version(), e.Version)
			require.Len(t, e.Nodes, 3)
			for i, n := range e.Nodes {
				require.Equal(t, "127.0.0.1:"+g.ports[i], n.Name)
				require.Regexp(t, `^\w+ \d+\.`, n.Version)
				files.requireBesideTheVerdict(r, n.Name, n.Version)
			}
			files.requireBesideTheVerdict(r, e.Version, e.Began.Format(time.DateOnly), e.Began.Format(time.TimeOnly), "+05:30",
				"the drill has its own clients and keys")
		})
	}
}
