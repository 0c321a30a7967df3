package doccheck

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// filesMatching returns the repository's files whose path matches the pattern, as text by path.
func filesMatching(t *testing.T, pattern string) map[string]string {
	t.Helper()
	wanted, files := regexp.MustCompile(pattern), map[string]string{}
	require.NoError(t, fs.WalkDir(os.DirFS("."), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (name == ".git" || name == "bin"):
			return fs.SkipDir
		case entry.IsDir() || !wanted.MatchString(name):
			return nil
		}
		text, err := os.ReadFile(name)
		files[name] = string(text)
		return err
	}))
	require.NotEmpty(t, files, pattern)
	return files
}

// mention is a piece of text in a file.
type mention struct{ file, text string }

// mentions returns the first group of each match of a pattern in some files. There must be one, or
// a test would check nothing.
func mentions(t *testing.T, files, pattern string) (all []mention) {
	t.Helper()
	re := regexp.MustCompile(pattern)
	for file, text := range filesMatching(t, files) {
		for _, match := range re.FindAllStringSubmatch(text, -1) {
			all = append(all, mention{file, match[1]})
		}
	}
	require.NotEmpty(t, all, "%s in %s", pattern, files)
	return all
}

const pages = `\.md$`

func TestDocsNamePathsThatExist(t *testing.T) {
	inPages := mentions(t, pages, "`((?:cmd|docs|examples|integration|internal|otel|redlocktest|\\.ci|\\.github)/[a-z_/*-]*(?:\\.[a-z]+)?)`")
	for _, m := range inPages {
		found, err := fs.Glob(os.DirFS("."), path.Clean(m.text))
		require.NoError(t, err)
		assert.NotEmpty(t, found, "%s names %s", m.file, m.text)
	}
	sources := map[string]bool{}
	for file := range filesMatching(t, `\.(go|lua)$`) {
		sources[path.Base(file)] = true
	}
	for _, m := range mentions(t, pages, "`(\\w+\\.(?:go|lua))`") {
		assert.True(t, sources[m.text], "%s names %s", m.file, m.text)
	}
}

func TestDocsNameDeclarationsThatExist(t *testing.T) {
	for kind, c := range map[string]struct{ named, files, declared string }{
		"test":        {"`((?:Test|Benchmark|Fuzz)[A-Z]\\w+)", `_test\.go$`, `\nfunc (\w+)\(`},
		"make target": {"(?m)(?:`|^    |^\\$ )make ([a-z][a-z-]*)", `^Makefile$`, `(?m)^([a-z-]+):`},
		"method":      {"`(?:Pool|Lock)\\.([A-Z]\\w+)", `^\w+\.go$`, `\nfunc \(\w+ \*(?:Pool|Lock)\) (\w+)`},
	} {
		declared := mentions(t, c.files, c.declared)
		for _, m := range mentions(t, pages, c.named) {
			exists := slices.ContainsFunc(declared, func(d mention) bool { return d.text == m.text })
			assert.True(t, exists, "%s names the %s %s", m.file, kind, m.text)
		}
	}
}

// Code that a reader copies must compile. Its source is an example, a test, or a package that has
// tests or that a test imports.
func TestDocsShowOnlyCodeThatTestsCompile(t *testing.T) {
	var sources []string
	tested := map[string]bool{}
	for file := range filesMatching(t, `_test\.go$`) {
		tested[path.Dir(file)] = true
	}
	for _, imported := range mentions(t, `_test\.go$`, `"github.com/redlock/redlock/(.+)"`) {
		tested[imported.text] = true
	}
	for file, text := range filesMatching(t, `\.go$`) {
		if tested[path.Dir(file)] {
			sources = append(sources, codeOf(text))
		}
	}
	const goBlock = "(?s)```go\n(.*?)```"
	blocks, readme := mentions(t, pages, goBlock), mentions(t, `^README\.md$`, goBlock)
	for _, block := range mentions(t, `^doc\.go$`, `((?m:^//\t.*\n)+)`) {
		blocks = append(blocks, mention{block.file, strings.ReplaceAll(block.text, "//\t", "")})
	}
	for _, block := range blocks {
		if block.file == "docs/tutorial.md" || slices.Contains(readme[:2], block) {
			// integration/docexamples/tutorial builds these from the page.
			continue
		}
		code := codeOf(block.text)
		compiled := slices.ContainsFunc(sources, func(source string) bool { return strings.Contains(source, code) })
		assert.True(t, compiled, "%s: no Go file has\n%s", block.file, block.text)
	}
}

// codeOf returns Go source without indentation, empty lines and lines that are comments. Each line
// is between two newlines.
func codeOf(source string) string {
	var code strings.Builder
	for line := range strings.Lines(source) {
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "//") {
			code.WriteString("\n" + line + "\n")
		}
	}
	return code.String()
}

func TestDocsNameATestForEachFault(t *testing.T) {
	declared := map[string]bool{}
	for _, test := range mentions(t, `_test\.go$`, `\nfunc (Test\w+)\(`) {
		declared[test.text] = true
	}
	faults := mentions(t, `^internal/locktest/doc\.go$`, `//   - (.*(?:\n//     .*)*)`)
	require.Greater(t, len(faults), 30)
	name := regexp.MustCompile(`Test\w+`)
	for _, fault := range faults {
		assert.True(t, declared[name.FindString(fault.text)], "no such test: %s", fault.text)
	}
}

// A hash tells a reader nothing, and a seed replays only until the code changes.
func TestDocsNameNoCommitsOrSeeds(t *testing.T) {
	hash, seed := regexp.MustCompile(`\b(?:[0-9a-f]{7}|[0-9a-f]{40})\b`), regexp.MustCompile(`SEED=\d+`)
	verified := regexp.MustCompile("(?m)^\\| `make [^`]+` \\| [0-9a-f]+ \\|") // a make verify row
	for file, text := range filesMatching(t, `^(README|CHANGELOG|docs/.*)\.md$`) {
		if file == "docs/upgrading.md" { // the untagged releases have no other name
			continue
		}
		text = verified.ReplaceAllString(text, "")
		assert.Empty(t, seed.FindAllString(text, -1), file)
		for _, word := range hash.FindAllString(text, -1) {
			assert.False(t, strings.ContainsAny(word, "abcdef") && strings.ContainsAny(word, "0123456789"), "%s names the commit %s", file, word)
		}
	}
}
