// Package fencedtest tests examples/fenced on a real server.
package fencedtest
