package doccheck

import (
	"os"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// online begins the URL of a file of this repository.
const online = `https://github\.com/redlock/redlock/blob/main/`

// linkChecker returns a function that asserts that a link of a file leads to a file, and to a
// heading if it has an anchor. The link is relative to dir.
func linkChecker(t *testing.T) func(link mention, dir string) {
	punctuation, anchors := regexp.MustCompile(`[^\w -]`), map[mention]bool{}
	for _, heading := range mentions(t, pages, `(?m)^#+ (.*)`) {
		words := punctuation.ReplaceAllString(strings.ToLower(heading.text), "")
		anchors[mention{heading.file, strings.ReplaceAll(words, " ", "-")}] = true
	}
	return func(link mention, dir string) {
		t.Helper()
		target := link.file
		file, anchor, _ := strings.Cut(link.text, "#")
		if file != "" {
			target = path.Join(dir, file)
		}
		_, err := os.Stat(target)
		assert.NoError(t, err, link.file)
		assert.True(t, anchor == "" || anchors[mention{target, anchor}], "%s: no heading for %s", link.file, link.text)
	}
}

func TestDocsLinkToFilesAndHeadingsThatExist(t *testing.T) {
	check := linkChecker(t)
	for _, link := range mentions(t, pages, `\]\(([^:)\s]+)\)`) {
		check(link, path.Dir(link.file))
	}
}

func TestDocsThatErrorsAlertsAndCommentsNameExist(t *testing.T) {
	const code = `\.(go|lua|sh|ya?ml|conf)$|(^|/)(Makefile|Dockerfile)$|^\.ci/`
	check := linkChecker(t)
	for _, link := range mentions(t, code, `(docs/[\w/-]+\.md(?:#[\w-]+)?)`) {
		check(link, ".")
	}
	for _, link := range mentions(t, code+"|"+pages, online+`([\w/.#-]*\w)`) {
		check(link, ".")
	}
}

// A path is no link on pkg.go.dev.
func TestDocsAreLinkedByURLInGodoc(t *testing.T) {
	byURL := regexp.MustCompile(online + `\S+`)
	for _, comment := range mentions(t, `^((cmd/redlock|fencesql|otel|redlocktest)/)?\w+\.go$`, `(?m)^// (.*)`) {
		if !strings.HasSuffix(comment.file, "_test.go") || strings.Contains(comment.file, "example") {
			assert.NotRegexp(t, `\w\.md\b`, byURL.ReplaceAllString(comment.text, ""), comment.file)
		}
	}
}

func TestDocsAreListedInAnIndex(t *testing.T) {
	readme := mentions(t, `^README\.md$`, `(?s)\n## Documentation\n(.*)`)[0].text
	for page := range filesMatching(t, `^docs/([^/]*|internals/README)\.md$`) {
		assert.Contains(t, readme, "]("+page+")")
	}
	const index = "docs/internals/README.md"
	internals := filesMatching(t, `^docs/.*/.*\.md$`)
	for page := range internals {
		if page != index {
			assert.Contains(t, internals[index], "]("+path.Base(page)+")")
		}
	}
}

func TestDocsSayWhatToDoForEachAlert(t *testing.T) {
	goTo := map[string]string{}
	for _, row := range mentions(t, `^docs/operations\.md$`, "(?m)^\\| (`Redlock.*)\\) \\|$") {
		for _, alert := range regexp.MustCompile(`Redlock\w+`).FindAllString(row.text, -1) {
			goTo[alert] = row.text[strings.LastIndex(row.text, "#"):]
		}
	}
	rules := mentions(t, `^docs/alerts\.yaml$`, `- alert: (.*(?:\n        .*)*)`)
	assert.Len(t, goTo, len(rules))
	for _, rule := range rules {
		alert, _, _ := strings.Cut(rule.text, "\n")
		assert.Regexp(t, `(?m)runbook_url: `+online+`docs/operations\.md`+goTo[alert]+`$`, rule.text)
		assert.Contains(t, goTo, alert)
	}
}
