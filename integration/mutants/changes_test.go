package mutants

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAChangeAffectsTheMutantsOfItsRulesAndTests(t *testing.T) {
	m := mutant{"no limit", one("a/rule.go", "old", "new"), check{"b", "TestLimit/low/first", "too high"}}
	for name, c := range map[string]struct {
		changes
		affects bool
	}{
		"the rule":             {changes{"a/rule.go": ""}, true},
		"the test":             {changes{"b/b_test.go": "\nfunc TestLimit("}, true},
		"the table of cases":   {changes{"b/cases_test.go": `"low": 1`}, true},
		"the transcript":       {changes{"b/testdata/low.txt": ""}, true},
		"the mutant":           {changes{"integration/mutants/a_test.go": `{"no limit",`}, true},
		"the rule's neighbour": {changes{"a/other.go": "\nfunc TestLimit("}, false},
		"another test":         {changes{"b/b_test.go": "\nfunc TestLimits("}, false},
		"another transcript":   {changes{"b/testdata/high.txt": ""}, false},
		"another mutant":       {changes{"integration/mutants/a_test.go": `{"no limit at all",`}, false},
	} {
		require.Equal(t, c.affects, c.affect(m), name)
	}
}

func TestChangesAreThoseOfTheBranchAndTheWorkingTree(t *testing.T) {
	root := t.TempDir()
	git := func(args ...string) {
		identity := []string{"-C", root, "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgSign=false"}
		out, err := exec.Command("git", append(identity, args...)...).CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
	commit := func(files changes) {
		require.NoError(t, writeFiles(root, files))
		git("add", ".")
		git("commit", "-m", "a step")
	}
	git("init", "-b", "main")
	commit(changes{"same": "1", "committed": "1", "edited": "1", "on main": "1"})
	git("branch", "work")
	commit(changes{"on main": "2"})
	git("switch", "work")
	commit(changes{"committed": "2"})
	require.NoError(t, writeFiles(root, changes{"edited": "2", "a/new": "1"}))

	changed, err := changesSince(root, "main")
	require.NoError(t, err)
	require.Equal(t, changes{"committed": "2", "edited": "2", "a/new": "1"}, changed)
	_, err = changesSince(root, "mian")
	require.ErrorContains(t, err, "BASE=mian")
}
