// Command redlock runs a command under a lock, and shows in drills what locks do when nodes fail.
//
//	main           exit codes; logger: messages
//	root           the list of commands
//	nodeflags      --nodes, --nodes-file, and the files for TLS; nodesplit: a list that the shell has split
//	nodelist       what these say; a pool, or clients, for these nodes
//	run            redlock run: flags, the command, the exit code
//	outer          whether a run around this one has the lock
//	acquire        the wait for the lock
//	lead           redlock lead: the same again and again, on one host at a time
//	supervisor     ends the command before its lock ends
//	child, term    the command, and its terminal (one file for each system)
//	job            the processes that the command has started
//	watcher        a second process, which kills the job if redlock is killed or stopped
//	init           redlock init: new nodes vote at once
//	operator       what the next commands share: flags, clients, words
//	list           redlock list and redlock inspect: who holds what, and who waits
//	release        redlock release: revokes a lock
//	doctor         redlock doctor: does each node vote
//	drill          redlock drill: its flags
//	tour           the drill without a name
//	run_drill      the drills with names; run_scenario: one of them
//	scenarios      what each of them does
//	clients        the clients in a drill; drill_keyspace: the settings that they share
//	nodeset        the nodes of a drill: its own, or the user's; commands: how the user's are stopped and started
//	reporter       what a drill prints; timeline: in which columns
//	files          the files that a drill writes, and redlock report
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
)

// Exit codes. redlock run also exits with the command's own code, so its codes avoid those that commands often use: 1 and 2, sysexits (64
// to 78), xargs and timeout (123, 124), signals (128 and above) and systemd (200 and above). 125 to 127 have the same meaning as for env,
// nohup and timeout.
const (
	exitOK         = 0
	exitFailed     = 1   // drill: a promise was broken
	exitIncomplete = 2   // drill, init: not finished
	exitHeld       = 117 // not acquired: another client holds it
	exitNoQuorum   = 118 // not acquired: too few nodes answered to know
	exitLost       = 119 // the lock was lost, or the command was ended because it was about to be
	exitUsage      = 125 // wrong arguments or configuration; nothing was run
	exitCannotExec = 126 // the command exists, but cannot be executed
	exitNotFound   = 127 // the command was not found
	exitSignal     = 128 // plus the signal's number
)

// exitError ends the program with a code. It prints no message if text is empty.
type exitError struct {
	code int
	text string
}

func (e *exitError) Error() string { return e.text }

func exitf(code int, format string, args ...any) error {
	return &exitError{code, fmt.Sprintf(format, args...)}
}

func main() {
	os.Exit(execute(os.Args[1:], os.Stdout, os.Stderr))
}

// execute runs one command line and returns its exit code.
func execute(args []string, stdout, stderr io.Writer) int {
	log := newLogger(stderr)
	defer log.flush(flushTimeout)
	root := newRoot(stdout, log)
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	err := root.Execute()
	if err == nil {
		return exitOK
	}
	exit := &exitError{exitUsage, err.Error()}
	errors.As(err, &exit)
	if exit.text != "" {
		log.printf("%s", exit.text)
	}
	return exit.code
}

// reasonText returns an error's text without "redlock: ", to be part of a sentence.
func reasonText(err error) string {
	return strings.TrimPrefix(err.Error(), "redlock: ")
}
