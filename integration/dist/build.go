package main

import (
	"debug/buildinfo"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

const commandPackage = "./cmd/redlock"

// A platform is an operating system and a processor, by Go's names for them.
type platform struct{ os, arch string }

// name is that of the platform's archive, and of the directory in it.
func (p platform) name() string { return "redlock-" + p.os + "-" + p.arch }

// goCommand runs go for the platform. It overrides the settings that a developer is likely to have,
// and that would change the binary. An empty value would not override one from "go env -w".
func (p platform) goCommand(args ...string) ([]byte, error) {
	return output([]string{
		"GOOS=" + p.os, "GOARCH=" + p.arch, "CGO_ENABLED=0", "GOAMD64=v1", "GOARM64=v8.0",
		"GOFLAGS=-mod=readonly", "GOWORK=off", "GOFIPS140=off",
	}, "go", args...)
}

// build compiles the command into a directory under work, and returns the binary's path.
func (p platform) build(work string) (string, error) {
	binary := filepath.Join(work, p.name(), "redlock")
	if p.os == "windows" {
		binary += ".exe"
	}
	// The symbols stay, because govulncheck needs them to tell what a binary has.
	_, err := p.goCommand("build", "-trimpath", "-ldflags=-w", "-o", binary, commandPackage)
	return binary, err
}

// files returns the platform's binary, and the licences of what is linked into it.
func (p platform) files(work string) ([]file, error) {
	binary, err := p.build(work)
	if err != nil {
		return nil, err
	}
	data, err := os.ReadFile(binary)
	if err != nil {
		return nil, err
	}
	linked, err := p.linked()
	if err != nil {
		return nil, err
	}
	files, err := licences(linked)
	return append(files, file{filepath.Base(binary), 0o755, data}), err
}

// A stamp is what the go command has recorded in a binary about its origin.
type stamp struct {
	version   string    // the commit's tag, or else a pseudo-version
	time      time.Time // of the commit
	goVersion string
}

func readStamp(binary string) (stamp, error) {
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		return stamp{}, err
	}
	for _, setting := range info.Settings {
		if setting.Key == "vcs.time" {
			committed, err := time.Parse(time.RFC3339, setting.Value)
			return stamp{info.Main.Version, committed, info.GoVersion}, err
		}
	}
	return stamp{}, errors.New("go finds no commit here: use a git clone, not a worktree or a copy")
}

// output runs a program with more variables in its environment, and returns what it prints.
func output(env []string, program string, args ...string) ([]byte, error) {
	cmd := exec.Command(program, args...)
	cmd.Env = append(os.Environ(), env...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", program, strings.Join(args, " "), err)
	}
	return out, nil
}
