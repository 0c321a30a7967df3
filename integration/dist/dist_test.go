package main

import (
	"archive/zip"
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"
)

// These tests compile nothing. .ci/dist-check builds the archives, and installs one.

func TestAnArchiveDependsOnNeitherTheOrderOfFilesNorTheTimeZone(t *testing.T) {
	a, b := file{"a", 0o644, []byte("A")}, file{"b/c", 0o755, []byte("C")}
	committed := time.Unix(1_800_000_000, 0)
	for _, p := range platforms {
		_, first, err := p.pack([]file{a, b}, committed.UTC())
		require.NoError(t, err)
		_, second, err := p.pack([]file{b, a}, committed.In(time.FixedZone("east", 9*3600)))
		require.NoError(t, err)
		require.Equal(t, first, second, p.name())
	}
}

func TestWindowsGetsAZipWithOneDirectory(t *testing.T) {
	files := []file{{"redlock.exe", 0o755, []byte("MZ")}}
	name, data, err := platform{"windows", "amd64"}.pack(files, time.Unix(1_800_000_000, 0))
	require.NoError(t, err)
	require.Equal(t, "redlock-windows-amd64.zip", name)
	archive, err := zip.NewReader(bytes.NewReader(data), int64(len(data)))
	require.NoError(t, err)
	binary, err := fs.ReadFile(archive, "redlock-windows-amd64/redlock.exe")
	require.NoError(t, err)
	require.Equal(t, "MZ", string(binary))
}

// packagesOf makes a module with the named files, and returns its packages in dirs.
func packagesOf(t *testing.T, names []string, dirs ...string) []goPackage {
	module := &goModule{Path: "example.com/m", Dir: t.TempDir()}
	tree := fstest.MapFS{}
	for _, name := range names {
		tree[name] = &fstest.MapFile{Data: []byte(name)}
	}
	require.NoError(t, os.CopyFS(module.Dir, tree))
	var packages []goPackage
	for _, dir := range dirs {
		packages = append(packages, goPackage{Dir: filepath.Join(module.Dir, dir), Module: module})
	}
	return packages
}

func TestLicencesIncludeThoseOfBundledCodeThatIsLinked(t *testing.T) {
	files, err := licences(packagesOf(t, []string{
		"LICENSE", "license.go", "bundled/COPYING.txt", "bundled/deep/a.go", "unused/LICENSE",
	}, ".", "bundled/deep"))
	require.NoError(t, err)
	require.ElementsMatch(t, []file{
		{"licenses/example.com/m/LICENSE", 0o644, []byte("LICENSE")},
		{"licenses/example.com/m/bundled/COPYING.txt", 0o644, []byte("bundled/COPYING.txt")},
	}, files)
}

func TestCodeWithoutALicenceIsRefused(t *testing.T) {
	_, err := licences(packagesOf(t, []string{"a/a.go", "b/LICENSE"}, "b", "a"))
	require.ErrorContains(t, err, "has no licence file")
}

func TestAllCodeOfTheCommandHasALicence(t *testing.T) {
	t.Chdir("../..")
	for _, p := range platforms {
		packages, err := p.linked()
		require.NoError(t, err)
		files, err := licences(packages)
		require.NoError(t, err, p.name())
		require.True(t, slices.ContainsFunc(files, func(f file) bool { return f.name == "licenses/go/LICENSE" }), p.name())
	}
}
