//go:build linux || darwin

package command

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/stretchr/testify/require"
)

// foreignProgram is a file that fails only when it is started, under the lock.
const foreignProgram = "for another system\x00"

func TestAJobThatCannotStartGetsTheCauseAndTakesNoLock(t *testing.T) {
	t.Parallel()
	s := newSite(t, "unused", "")
	require.NoError(t, os.WriteFile(filepath.Join(s.dir, "text"), nil, 0o644))
	require.NoError(t, syscall.Mkfifo(filepath.Join(s.dir, "pipe"), 0o755))
	for _, c := range []struct {
		command, content string
		code             int
		says             string
	}{
		{"missing", "#! /no/such/sh -e\n", cli.ExitNotFound, `interpreter "/no/such/sh"`},
		{"relative", "#!sh\n", cli.ExitNotFound, `interpreter "sh"`},
		{"behind-env", "#!/usr/bin/env no-such-sh\n", cli.ExitNotFound, `interpreter "no-such-sh"`},
		{"forbidden", "#!./text\n", cli.ExitCannotExec, `interpreter "./text"`},
		{"nameless", "#!\n", cli.ExitCannotExec, "no interpreter"},
		{"crlf", "#!/bin/sh\r\n", cli.ExitNotFound, "CRLF"},
		{"crlf-env", "#!/usr/bin/env sh\r\n", cli.ExitNotFound, "CRLF"},
		{"crlf-option", "#!/bin/sh -e\r\n", cli.ExitCannotExec, "CRLF"},
		{"bom", "\ufeff#!/bin/sh\n", cli.ExitCannotExec, "byte order mark"},
		{"text", "", cli.ExitCannotExec, "chmod +x"},
		{"pipe", "", cli.ExitCannotExec, "not a regular file"},
		{"./", "", cli.ExitCannotExec, "directory"},
	} {
		t.Run(c.command, func(t *testing.T) {
			if c.content != "" {
				clitest.WriteScript(t, filepath.Join(s.dir, c.command), c.content)
			}
			s := &site{t, s.ns, s.dir}
			s.host("redlock run --once 23h "+c.command+" -- "+c.command).RequireExit(c.code, c.says)
			require.Zero(t, holdingLong(s.ns, c.command))
		})
	}
}

func TestAJobWaitsForTheHolderThatInstallsWhatItNeeds(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ verb, job, installed string }{
		"the interpreter":            {"run", "#!./shell\n", "shell"},
		"the interpreter behind env": {"run", "#!/usr/bin/env shell\n", "shell"},
		"the command":                {"run", "", "job"},
		"the interpreter of lead":    {"lead", "#!./shell\n", "shell"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, "unused", "")
			if c.job != "" {
				clitest.WriteScript(t, filepath.Join(s.dir, "job"), c.job)
			}
			holder, err := rivalPool(t, s.ns).Lock(t.Context(), "k")
			require.NoError(t, err)
			skipped := s.host("redlock run -n -E 0 k -- job")
			skipped.RequireExit(0)
			require.Empty(t, skipped.Stderr.String())

			log, _ := toLogFile(t)
			r := s.host("redlock " + c.verb + " k -- job 2>'" + log.path + "'")
			log.await("warning: .*not found")
			require.NoError(t, os.Symlink("/bin/true", filepath.Join(s.dir, c.installed)))
			require.NoError(t, holder.Unlock(t.Context()))
			r.RequireExit(0)
		})
	}
}

func TestAJobThatStillCannotStartUnderTheLockGetsTheCause(t *testing.T) {
	t.Parallel()
	s := newSite(t, "unused", "")
	clitest.WriteScript(t, filepath.Join(s.dir, "job"), "\ufeff#!/bin/sh\n")
	for _, args := range []string{"run -q", "lead -q"} {
		s.host("redlock "+args+" k -- job").RequireExit(cli.ExitCannotExec, "byte order mark")
		requireFree(t, s.ns, "lock:k")
	}
}

func TestAMissingCommandIsRefusedAtOnceByAStandbyAndWithAMinimumHold(t *testing.T) {
	t.Parallel()
	s := newSite(t, "unused", "")
	_, err := rivalPool(t, s.ns).Lock(t.Context(), "k")
	require.NoError(t, err)
	for _, args := range []string{"lead", "run --min-hold 1h", "run --once 1h"} {
		s.host("redlock "+args+" k -- job").RequireExit(cli.ExitNotFound, "not found")
	}
}

func TestAProgramForAnotherCLibraryTakesNoLock(t *testing.T) {
	t.Parallel()
	program := clitest.ReadFile(t, "/bin/sh")
	if !strings.Contains(program, "/ld-") {
		t.Skip("/bin/sh names no ELF loader")
	}
	s := newSite(t, "unused", "")
	clitest.WriteScript(t, filepath.Join(s.dir, "job"), strings.Replace(program, "/ld-", "/no-", 1))
	s.host("redlock run --once 23h k -- job").RequireExit(cli.ExitNotFound, "dynamic loader")
	require.Zero(t, holdingLong(s.ns, "k"))
}

func TestACommandStartsAsUnderFlock(t *testing.T) {
	t.Parallel()
	const body = `echo "$1"`
	for name, c := range map[string]struct{ env, command, content string }{
		"no #! line":             {"", "job", body},
		"env":                    {"", "job", "#!/usr/bin/env sh\n" + body},
		"a harmless CRLF":        {"", "job", "#!/bin/echo -w\r\n"},
		"a dot in PATH":          {"PATH=.", "job", "#!/bin/sh\n" + body},
		"an empty entry in PATH": {"PATH=/bin:", "job", "#!/bin/sh\n" + body},
		"no PATH":                {"-u PATH", "echo", ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, "unused", "")
			clitest.WriteScript(t, filepath.Join(s.dir, "job"), c.content)
			r := s.host("env " + c.env + " ./redlock run k -- " + c.command + " 'one argument'")
			r.RequireExit(0)
			require.Contains(t, r.Stdout.String(), "one argument")
		})
	}
}
