// Package presets has the runs of the harness that CI and the make targets make, and the tests of docs/deploy.
// docs/verification.md lists them.
//
// They use short timings. With REDLOCK_TEST_DEFAULTS=1 most of them set no option or flag, and take minutes.
package presets
