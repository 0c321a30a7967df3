package releases

import (
	"os"
	"testing"
)

// releases has every release that users may upgrade from. A new one needs a line here, and nothing else.
var releases = []release{
	{revision: "59011bf", format: 1, exceptions: []string{
		"NodeStats.Subscribed: changed from int to bool",
		"redlock drill --settle defaults to 30s",
	}},
	{revision: "675668d", format: 2},
	{revision: "6f35dfa", format: 2},
	{revision: "63a28fa", format: 2},
	{revision: "ff7b908", format: 2},
	{revision: "8c7341e", format: 2},
	{revision: "0249fba", format: 2},
}

// currentFormat is the stored format of this checkout. Releases with the same one run beside it; an older one is migrated.
const currentFormat = 2

type release struct {
	revision   string   // a commit or tag
	format     int      // of its markers: redlock/1, ...
	exceptions []string // what this checkout does not keep, as TestTheInterfaceOfEveryReleaseIsKept words it; see CHANGELOG.md
}

func (r release) coexists() bool   { return r.format == currentFormat }
func (r release) isMigrated() bool { return r.format < currentFormat }
func anyRelease(release) bool      { return true }

// forReleases runs a parallel subtest for each release that is wanted. Of each format it takes the first and the last one, and those
// between them only with REDLOCK_TEST_DEFAULTS, so that the tests take no longer with every release.
func forReleases(t *testing.T, wanted func(release) bool, test func(t *testing.T, old release)) {
	t.Parallel()
	for i, r := range releases {
		between := i > 0 && i+1 < len(releases) && releases[i-1].format == releases[i+1].format
		if wanted(r) && (!between || os.Getenv("REDLOCK_TEST_DEFAULTS") != "") {
			t.Run(r.revision, func(t *testing.T) {
				t.Parallel()
				test(t, r)
			})
		}
	}
}
