// Package releases tests this checkout against earlier releases, which it builds from git history.
// The list of releases is in releases_test.go.
//
// The Go API, the command's flags and its output are compared with those of the latest release
// alone. A break passes only if the changelog has its upgrade step: see changelog_test.go. What
// any release has stored on servers and in files must open, whatever the changelog says.
//
// The tests shorten the TTL and the restart guard. With REDLOCK_TEST_DEFAULTS=1 they keep the
// defaults, and take several minutes. The releases and their commands stay in redlock-releases in
// the user's cache directory, which may be deleted.
package releases
