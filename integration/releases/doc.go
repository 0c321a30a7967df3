// Package releases tests this checkout against earlier releases, which it builds from git history.
// The list of releases is in releases_test.go.
//
// Only the latest release runs beside the checkout, and only its Go API, flags and output are
// compared. A break passes only if the changelog has its upgrade step: see changelog_test.go. The
// code in that release's README must still work: see readme_test.go. What any release has stored on
// servers, in databases and in files must open, whatever the changelog says: see stored_test.go,
// table_test.go, history_test.go and migrate_test.go.
//
// The tests shorten the TTL and the restart guard. With REDLOCK_TEST_DEFAULTS=1 they keep the
// defaults, and take several minutes. The releases and their commands stay in redlock-releases in
// the user's cache directory, which may be deleted.
package releases
