package mutants

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const toyRoot, toy, toyGo = "testdata/toy", "internal/toy", "internal/toy/toy.go"

var (
	subtracts  = one(toyGo, "total += n", "total -= n")
	wrongTotal = check{toy, "TestSum", "wrong total"}
)

func TestOnlyTheNamedAssertionKills(t *testing.T) {
	offByOne, script := one(toyGo, "time.Sleep(pause)", "total++"), one(toy+"/toy.lua", "1", "2")
	cases := []struct {
		want error
		mutant
	}{
		{nil, mutant{"named by its message", subtracts, wrongTotal}},
		{nil, mutant{"named by its code", offByOne, check{toy, "TestSum", `sum("") == 0`}}},
		{nil, mutant{"in a subtest", subtracts, check{toy, "TestCases/0 + 0 + 1", "not so"}}},
		{nil, mutant{"an embedded script", script, check{toy, "TestEmbedded", "not so"}}},
		{errSurvived, mutant{"a harmless edit", one(toyGo, "total += n", "total = n + total"), wrongTotal}},
		{errSurvived, mutant{"edits that cancel out", append(one(toyGo, "\treturn\n", "return -total\n"), subtracts...), wrongTotal}},
		{errSurvived, mutant{"another subtest", subtracts, check{toy, "TestCases/0 + 0", "not so"}}},
		{errUnrelated, mutant{"another assertion", offByOne, wrongTotal}},
		{errUnrelated, mutant{"a log line", subtracts, check{toy, "TestSum", "only logged"}}},
		{errUnrelated, mutant{"a panic with the same text", one(toyGo, "time.Sleep(pause)", `panic("wrong total")`), wrongTotal}},
		{errControl, mutant{"a test that always fails", subtracts, check{toy, "TestBroken", "not so"}}},
		{errControl, mutant{"a skipped test", subtracts, check{toy, "TestSkipped", "not so"}}},
		{errControl, mutant{"a missing subtest", subtracts, check{toy, "TestCases/0", "not so"}}},
		{errControl, mutant{"a test that the instrumentation breaks", one(toyGo, "return file", "return (file)"), check{toy, "TestCaller", "not so"}}},
		{errTimeout, mutant{"a timeout", one(toyGo, "Sleep(pause)", "Sleep(time.Minute)"), wrongTotal}},
	}
	var mutants []mutant
	for _, c := range cases {
		mutants = append(mutants, c.mutant)
	}
	r, err := newRunner(toyRoot, t.TempDir(), mutants)
	require.NoError(t, err)
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			if c.want == errTimeout {
				r.timeout = time.Second
			}
			require.ErrorIs(t, r.kill(c.mutant), c.want)
		})
	}
}

func TestABuildErrorKillsNothingAndNamesItsMutant(t *testing.T) {
	m := mutant{"ill-typed", one(toyGo, "total += n", `total += n + "wrong total"`), wrongTotal}
	r, err := newRunner(toyRoot, t.TempDir(), []mutant{m})
	require.NoError(t, err)
	err = r.kill(m)
	require.ErrorIs(t, err, errBuild)
	require.ErrorContains(t, err, `mutant "ill-typed"`)
}

func TestAStaleMutantIsFoundWithoutABuild(t *testing.T) {
	require.NoError(t, mutant{edits: subtracts, killer: wrongTotal}.validate(toyRoot))
	require.ErrorContains(t, transcript("mark/is a", "m1").validate(checkout), "has no case")
	for want, m := range map[string]mutant{
		"0 times":               {edits: one(toyGo, "total *= n", ""), killer: wrongTotal},
		"2 times":               {edits: one(toyGo, "numbers", ""), killer: wrongTotal},
		"in no function's body": {edits: one(toyGo, "pause = 0", "pause = 1"), killer: wrongTotal},
		"no TestSu ":            {edits: subtracts, killer: check{toy, "TestSu", "not so"}},
		"no TestCases/1 + 1":    {edits: subtracts, killer: check{toy, "TestCases/1 + 1", "not so"}},
		"name the assertion":    {edits: subtracts, killer: check{toy, "TestSum", ""}},
	} {
		require.ErrorContains(t, m.validate(toyRoot), want)
	}
}
