// Package drill tests redlock drill from outside, in real time.
//
// A drill measures its own promises. The tour allows only milliseconds for the report of a loss, so
// it needs a quiet machine. -short leaves it out, and plays only some of the scenarios.
package drill
