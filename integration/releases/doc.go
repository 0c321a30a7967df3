// Package releases tests this checkout against earlier releases, which it builds from git history:
// the Go API, the command's interface, and what they store on servers and in files. The list of
// releases is in releases_test.go.
//
// The tests shorten the TTL and the restart guard. With REDLOCK_TEST_DEFAULTS=1 they keep the
// defaults, and take several minutes. The releases and their commands stay in redlock-releases in
// the user's cache directory, which may be deleted.
package releases
