package toy

import (
	"io/fs"
	"strings"
	"testing"
)

func want(t *testing.T, ok bool) {
	t.Helper()
	if !ok {
		t.Fatal("not so")
	}
}

func TestSum(t *testing.T) {
	t.Log("only logged")
	want(t, sum("") == 0)
	if sum("", 1, 2) != 3 {
		t.Fatal("first line\nwrong", "total")
	}
}

func TestCases(t *testing.T) {
	t.Run("0 + 0", func(t *testing.T) { want(t, sum("", 0, 0) == 0) })
	t.Run("0 + 0 + 1", func(t *testing.T) { want(t, sum("", 0, 0, 1) == 1) })
}

func TestBroken(t *testing.T)  { want(t, false) }
func TestSkipped(t *testing.T) { t.Skip() }
func TestCaller(t *testing.T)  { want(t, strings.HasSuffix(caller(), "_test.go")) }

func TestEmbedded(t *testing.T) {
	text, _ := fs.ReadFile(scripts, "toy.lua")
	want(t, string(text) == "return 1\n")
}
