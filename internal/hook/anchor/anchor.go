// Package anchor is where package redlock leaves its side of package hook. It imports nothing, so
// that both can import it.
package anchor

// Library is set once, when package redlock is initialised.
var Library any
