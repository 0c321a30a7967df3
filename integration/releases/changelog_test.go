package releases

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A claim says what has happened to a name. It is worded as in the changelog.
type claim struct {
	name string
	fate fate
}

type fate string

const (
	removed fate = "is removed"
	changed fate = "has changed"
)

func (c claim) String() string { return fmt.Sprintf("`%s` %s", c.name, c.fate) }

// A breakage is something of a release that this checkout does not keep.
type breakage struct {
	claim
	detail string
}

// assertSteps checks that the changelog has an upgrade step for each break since a release.
func assertSteps(t *testing.T, since release, breaks []breakage) {
	t.Helper()
	changelog, err := os.ReadFile(filepath.Join(repository, "CHANGELOG.md"))
	require.NoError(t, err)
	steps := upgradeSteps(string(changelog), since)
	for _, b := range breaks {
		if !slices.Contains(steps, b.claim) {
			t.Errorf("undo this break, or give CHANGELOG.md a row under %q that begins with %q %s", stepsHeading(since), b.claim, b.detail)
		}
	}
}

func stepsHeading(since release) string { return "### Upgrading from " + since.revision }

var (
	// stepRow matches a row that begins with names and their fate, and has text in both further
	// cells: who notices, and what to write instead.
	stepRow  = regexp.MustCompile("(?m)^\\| ((?:`[^`]+`(?:,| and)? )+)((?:is|are) removed|(?:has|have) changed)\\b[^|\n]*(?:\\| [^|\\s][^|\n]*){2}\\|$")
	codeSpan = regexp.MustCompile("`([^`]+)`")
)

// upgradeSteps returns the claims in the changelog's table of steps from a release.
func upgradeSteps(changelog string, since release) (claims []claim) {
	_, section, _ := strings.Cut(changelog, "\n"+stepsHeading(since)+"\n")
	section, _, _ = strings.Cut(section, "\n#")
	for _, row := range stepRow.FindAllStringSubmatch(section, -1) {
		fate := changed
		if strings.HasSuffix(row[2], "removed") {
			fate = removed
		}
		for _, name := range codeSpan.FindAllStringSubmatch(row[1], -1) {
			claims = append(claims, claim{name[1], fate})
		}
	}
	return claims
}

func TestOnlyItsOwnUpgradeStepExcusesABreak(t *testing.T) {
	const (
		table = "\n### Upgrading from v1\n\n| change | who notices | what to do |\n|---|---|---|\n"
		step  = "| `p.Old` is removed. | Its callers. | Call `p.New`. |\n"
	)
	for name, c := range map[string]struct {
		changelog string
		excuses   bool
	}{
		"its step":                {table + step, true},
		"a step for several":      {table + "| `p.A`, `p.Old` and `p.B` are removed. | Callers. | Drop them. |\n", true},
		"no step":                 {table, false},
		"prose":                   {table + "\n`p.Old` is removed.\n", false},
		"an earlier table":        {step + table, false},
		"a later table":           {table + "\n## v1\n\n" + step, false},
		"another release's step":  {strings.Replace(table, "v1", "v1.1", 1) + step, false},
		"another step's advice":   {table + "| `p.A` is removed. | Callers. | `p.Old` is removed, too. |\n", false},
		"another step's change":   {table + "| `p.A` is removed, unlike `p.Old`. | Callers. | Drop it. |\n", false},
		"a step for a longer one": {table + "| `p.Older` is removed. | Callers. | Drop it. |\n", false},
		"a step for behaviour":    {table + "| `p.Old` waits longer. | Callers. | Allow for it. |\n", false},
		"a step for another fate": {table + "| `p.Old` has changed. | Callers. | Pass a ctx. |\n", false},
		"nobody who notices":      {table + "| `p.Old` is removed. | | Drop it. |\n", false},
		"nothing to do":           {table + "| `p.Old` is removed. | Callers. |  |\n", false},
	} {
		steps := upgradeSteps(c.changelog, release{revision: "v1"})
		assert.Equal(t, c.excuses, slices.Contains(steps, claim{"p.Old", removed}), name)
	}
}
