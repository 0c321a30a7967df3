package doccheck

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const usersPages = `^(README|docs/[^/]*)\.md$`

// notProse matches code, and the targets of links.
var notProse = regexp.MustCompile("(?s:```.*?```)|`[^`]*`|\\]\\([^)]*\\)|\n\n(?:    .*\n)+")

// prose returns the text of each of the users' pages, as one line without code.
func prose(t *testing.T) map[string]string {
	texts := filesMatching(t, usersPages)
	for page, text := range texts {
		texts[page] = strings.Join(strings.Fields(notProse.ReplaceAllString(text, " ")), " ")
	}
	return texts
}

func TestDocsForUsersHaveNoInternalTerms(t *testing.T) {
	internal := regexp.MustCompile(`\b([FK]|(?i:split votes?|markers?|stamps?|bridg\w+|seats?|rosters?|census|fail-backs?|keyspaces?|the guard))\b`)
	for page, text := range prose(t) {
		if page == "docs/safety.md" { // its rules define this one
			text = strings.ReplaceAll(text, "marker", "")
		}
		assert.Empty(t, internal.FindAllString(text, -1), page)
	}
}

// The README may repeat it as a headline figure.
func TestDocsStateTheRestartDelayOnce(t *testing.T) {
	delay := regexp.MustCompile(`\b45 ?(s|seconds)\b`)
	for page, text := range prose(t) {
		want := map[string]int{"docs/setup.md": 1, "README.md": 2}[page]
		assert.Len(t, delay.FindAllString(text, -1), want, "%s: write \"the restart delay\"", page)
	}
}

// The godoc of each option has its default. The operators' table must agree.
func TestDocsHaveTheDefaultsOfTheGodoc(t *testing.T) {
	rows := mentions(t, `^docs/setup\.md$`, "(?m)^\\| [\\w ]+ \\| `(With\\w+` \\| (?:\\d|a ).*?) \\|")
	require.Len(t, rows, 6)
	for _, row := range rows {
		option, value, _ := strings.Cut(row.text, "` | ")
		godoc := mentions(t, `^\w*options\.go$`, fmt.Sprintf(`(// %s (?:.*\n//)*.*)\nfunc %[1]s\(`, option))[0].text
		assert.Regexp(t, `Default:? ([\d.]+ \()?`+regexp.QuoteMeta(value), strings.ReplaceAll(godoc, "\n// ", " "), option)
	}
}

// An operator looks a message up by its words, so a table that quotes words which the code no
// longer has is of no use.
func TestDocsQuoteMessagesThatTheCodeHas(t *testing.T) {
	var literals []string
	notTheLibrary := regexp.MustCompile(`_test\.go$|^internal/(cli|testkit)/`)
	for _, literal := range mentions(t, `^(internal/.*/)?\w+\.go$`, "(?m)^[^/\n]*?([\"`].*)") {
		if !notTheLibrary.MatchString(literal.file) {
			literals = append(literals, literal.text)
		}
	}
	firstCell, quoted := regexp.MustCompile(`(?m)^\| (.*?) \|`), regexp.MustCompile("`(.*?)`")
	for _, table := range mentions(t, `^docs/operations\.md$`, `\| the message says \|.*\n((?:\|.*\n)+)`) {
		for _, cell := range firstCell.FindAllString(table.text, -1) {
			for _, words := range quoted.FindAllStringSubmatch(cell, -1) {
				found := slices.ContainsFunc(literals, func(literal string) bool { return strings.Contains(literal, words[1]) })
				assert.True(t, found, "no message says %q", words[1])
			}
		}
	}
}
