package releases

import (
	"flag"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// checkout is the working tree, with its uncommitted changes.
var checkout = release{revision: "checkout", format: currentFormat}

const repository = "../.."

var (
	buildDir  string
	artifacts sync.Map // of *artifact, by name
)

type artifact struct {
	once sync.Once
	path string // empty if the build failed
}

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "6") // a default: these tests mostly wait
	var err error
	if buildDir, err = os.MkdirTemp("", "redlock-releases"); err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(buildDir)
	m.Run()
}

// source returns the directory with the release's files.
func (r release) source(t testing.TB) string {
	if r.revision == checkout.revision {
		return repository
	}
	return buildOnce(t, r.revision+"/source", func(dir string) {
		require.NoError(t, os.MkdirAll(dir, 0o700))
		out, err := exec.Command("git", "-C", repository, "archive", "-o", dir+".tar", r.revision).CombinedOutput()
		if err != nil {
			t.Fatalf("release %s is built from git history, which is missing here; in a shallow clone, run git fetch --unshallow: %v: %s",
				r.revision, err, out)
		}
		output(t, dir, "tar", "-xf", dir+".tar")
	})
}

// command returns the path of the release's redlock command.
func (r release) command(t testing.TB) string { return r.compile(t, "redlock", "./cmd/redlock") }

// program returns the path of a program of testdata, compiled with the release's library.
func (r release) program(t testing.TB, name string) string {
	file, err := filepath.Abs(filepath.Join("testdata", name, "main.go"))
	require.NoError(t, err)
	return r.compile(t, name, file)
}

func (r release) compile(t testing.TB, name, target string) string {
	return buildOnce(t, r.revision+"/"+name, func(path string) {
		output(t, r.source(t), "go", "build", "-ldflags=-s", "-o", path, target)
	})
}

// buildOnce returns the path of what build makes. All tests share it.
func buildOnce(t testing.TB, name string, build func(path string)) string {
	stored, _ := artifacts.LoadOrStore(name, new(artifact))
	a := stored.(*artifact)
	a.once.Do(func() {
		path := filepath.Join(buildDir, name)
		build(path)
		a.path = path
	})
	if a.path == "" {
		t.Fatalf("%s could not be built: see the first failure", name)
	}
	return a.path
}

// output runs a program that must succeed, and returns its stdout.
func output(t testing.TB, dir, program string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	require.NoError(t, err, "%s: %s", cmd, &stderr)
	return string(out)
}
