// Package command tests redlock's commands from outside, in real time: as processes with signals
// and terminals, on embedded nodes. The drills are in ../drill, and what needs no real time is
// beside the code, in internal/cli.
//
// Only tests that wait run in parallel. The nodes of all tests share this process, and the commands
// for operators give them only a second.
package command
