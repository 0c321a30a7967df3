// Package mistakes tests that a mistake in the set-up has one diagnosis, whichever command or call
// meets it, with the restart guard and with best effort.
//
// One table crosses mistakes with entry points, on real servers. Each cell has to name the true
// cause, no other row's cause, and no password. Then the mistake is corrected, and each entry point
// has to work without a warning.
package mistakes
