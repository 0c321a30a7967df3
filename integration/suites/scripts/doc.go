// Package scripts tests the Lua scripts on a real server, and compares the fake server with it.
package scripts
