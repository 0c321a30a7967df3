package releases

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The messages, godoc and alerts of a release send their readers to the manual of the main branch.
func TestThePagesThatTheLatestReleaseNamesStillExist(t *testing.T) {
	const page = `(docs/[\w/-]+\.md)(?:#([\w-]+))?`
	inStringOrURL := regexp.MustCompile(`(?m)(?:/blob/main/|^\t[^/\n]*"[^"\n]*?)` + page)
	forReleases(t, release.isLatest, func(t *testing.T, old release) {
		lines := output(t, repository, "git", "grep", "-h", "docs/", old.revision, "--", "*.go", "docs/alerts.yaml", ":!*_test.go", ":!integration")
		links := inStringOrURL.FindAllStringSubmatch(lines, -1)
		require.NotEmpty(t, links)
		for _, link := range links {
			text, err := os.ReadFile(filepath.Join(repository, link[1]))
			require.NoError(t, err)
			if anchor := link[2]; anchor != "" {
				heading := `(?mi)^#+ ` + strings.ReplaceAll(anchor, "-", `\W+`) + `$`
				assert.True(t, regexp.MustCompile(heading).Match(text), "%s has no heading for #%s", link[1], anchor)
			}
		}
	})
}
