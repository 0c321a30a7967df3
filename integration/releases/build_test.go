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
	_ = flag.Set("test.parallel", "8") // a default: these tests mostly wait
	var err error
	if buildDir, err = os.MkdirTemp("", "redlock-releases"); err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(buildDir)
	m.Run()
}

// cacheDir returns where the files of a release stay between runs. Go's build cache knows a package
// by its directory, so that must not change. A program that is up to date there is not even linked
// again. The checkout changes, so its files go to buildDir.
func (r release) cacheDir(t testing.TB) string {
	if r.revision == checkout.revision {
		return buildDir
	}
	commit, err := exec.Command("git", "-C", repository, "rev-parse", "--verify", r.revision+"^{commit}").Output()
	require.NoError(t, err, "release %s is built from git history, which is missing here: run git fetch --tags, in a shallow clone with --unshallow", r.revision)
	return cachePath(t, strings.TrimSpace(string(commit)))
}

func cachePath(t testing.TB, name string) string {
	dir, err := os.UserCacheDir()
	require.NoError(t, err)
	return filepath.Join(dir, "redlock-releases", name)
}

// source returns the directory with the release's files.
func (r release) source(t testing.TB) string {
	if r.revision == checkout.revision {
		return repository
	}
	return buildOnce(t, r.revision+"/source", func() string {
		dir := filepath.Join(r.cacheDir(t), "source")
		if _, err := os.Stat(dir); err == nil {
			return dir
		}
		require.NoError(t, os.MkdirAll(filepath.Dir(dir), 0o700))
		unpacked, err := os.MkdirTemp(filepath.Dir(dir), "unpacked")
		require.NoError(t, err)
		defer os.RemoveAll(unpacked)
		archive := filepath.Join(t.TempDir(), "source.tar")
		output(t, repository, "git", "archive", "-o", archive, r.revision)
		output(t, unpacked, "tar", "-xf", archive)
		_ = os.Rename(unpacked, dir) // another run may have been faster
		require.DirExists(t, dir)
		return dir
	})
}

// command returns the path of the release's redlock command.
func (r release) command(t testing.TB) string {
	return buildOnce(t, r.revision+"/redlock", func() string { return r.compile(t, filepath.Join(r.cacheDir(t), "redlock"), ".", "./cmd/redlock") })
}

// program returns the path of a program of testdata, compiled with the release's library.
func (r release) program(t testing.TB, name string) string {
	return r.programIn(t, ".", name, "main.go")
}

// programIn is program for the given files, with the dependencies of one of the release's modules.
func (r release) programIn(t testing.TB, module, name string, files ...string) string {
	dir, err := filepath.Abs(filepath.Join("testdata", name))
	require.NoError(t, err)
	var paths []string
	for _, file := range files {
		paths = append(paths, filepath.Join(dir, file))
	}
	return buildOnce(t, r.revision+"/"+name, func() string { return r.compile(t, filepath.Join(buildDir, r.revision+"-"+name), module, paths...) })
}

func (r release) compile(t testing.TB, path, module string, targets ...string) string {
	args := append([]string{"build", "-buildvcs=false", "-ldflags=-s", "-o", path}, targets...)
	output(t, filepath.Join(r.source(t), module), "go", args...)
	return path
}

// buildOnce returns the path of what build makes. All tests share it.
func buildOnce(t testing.TB, name string, build func() (path string)) string {
	stored, _ := artifacts.LoadOrStore(name, new(artifact))
	a := stored.(*artifact)
	a.once.Do(func() { a.path = build() })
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
