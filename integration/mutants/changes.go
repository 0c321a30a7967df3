package mutants

import (
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// changes has the text of some files, by their paths from the root of the checkout.
type changes map[string]string

// changesSince returns the files that have changed since the checkout's branch left base, committed
// or not.
func changesSince(root, base string) (changes, error) {
	changed := changes{}
	for _, args := range [][]string{
		{"diff", "-z", "--name-only", "--diff-filter=d", "--merge-base", base, "--"},
		{"ls-files", "-z", "--others", "--exclude-standard"},
	} {
		out, err := exec.Command("git", append([]string{"-C", root}, args...)...).Output()
		if err != nil {
			return nil, fmt.Errorf("git cannot tell what has changed since BASE=%s: name a commit or branch of this clone (%w)", base, err)
		}
		for name := range strings.FieldsFuncSeq(string(out), func(r rune) bool { return r == 0 }) {
			// A directory, such as another clone, has no text.
			text, _ := os.ReadFile(filepath.Join(root, name))
			changed[name] = string(text)
		}
	}
	return changed, nil
}

// affect reports whether a changed file has the mutant's rule, its test or transcript, or its own
// row.
func (c changes) affect(m mutant) bool {
	function, subtests, _ := strings.Cut(m.killer.test, "/")
	subtest, _, _ := strings.Cut(subtests, "/")
	for name, text := range c {
		switch dir := path.Dir(name); {
		case slices.ContainsFunc(m.edits, func(e edit) bool { return e.file == name }),
			dir == path.Clean(m.killer.dir) && strings.Contains(text, "\nfunc "+function+"("),
			dir == path.Clean(m.killer.dir) && strings.Contains(text, strconv.Quote(subtest)) && subtest != "",
			name == path.Join(m.killer.dir, "testdata", subtest+".txt"),
			dir == "integration/mutants" && strings.Contains(text, strconv.Quote(strings.TrimPrefix(m.name, "simulated: "))):
			return true
		}
	}
	return false
}
