// Package voting tests on real servers when a node may vote: after restarts and flushes, with a
// wrong clock, and with wrong settings.
package voting
