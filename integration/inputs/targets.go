package main

import (
	"fmt"
	"slices"
	"strings"
)

// What tests build and start while they run. Their imports do not show that.
var (
	command = program(".", "./cmd/redlock")
	service = program("examples/payments", ".")
	presets = tests("integration", "./suites/presets")
	runner  = program("integration", "./runner")
)

// complete has all inputs of each step of make verify, package by package.
var complete = map[string][]source{
	"sim":       {tests("integration", "./sim"), program("integration", "./sim/exact")},
	"model":     {tests("integration", "./model")},
	"mutants":   {tests(".", "./..."), tests("integration", "./mutants", "./sim", "./suites/command/...", "./fencesqltest")},
	"test-race": {tests(".", "./internal/locktest", "./redlocktest"), tests("examples/payments", "./...")},
	"fuzz":      {testsWith(`^func Fuzz`)},

	"test-servers": {files("integration/test.sh", "docs/*.json", "docs/*.yaml", "docs/deploy", "internal/protocol/testdata"), runner, command, service,
		realTimeTests},
	"test-containers": {files("integration/test.sh", "integration/image.sh", "internal/protocol/testdata"), runner, command,
		tests("integration", "./servers", "./suites/scripts", "./suites/topologies"), presets},
	"compat": {files("integration/compat.sh", "integration/fetch.sh", "internal/protocol/testdata"), runner, command,
		tests("integration", "./suites/scripts", "./suites/topologies", "./suites/operations", "./suites/locking"), presets},
	"releases": {files("integration/test.sh"), runner, command, tests("integration", "./releases"),
		program(".", ".", "./fencesql", "./redlocktest/..."), program("otel", ".")},

	"ordinary":   {presets, command},
	"soak":       {presets},
	"failover":   {presets},
	"cluster":    {presets},
	"payments":   {presets, service},
	"acceptance": {presets, command},
	"rolling":    {presets, command, files("docs/deploy")},
	"replace":    {presets, command},
}

var (
	requirements = files("go.mod", "go.sum", "otel/go.mod", "otel/go.sum")
	goRedis      = []source{files(".ci/versions", "go.mod", "integration/go.mod"), filesWith(`redis/go-redis`, "*.go", ":!integration", ":!examples")}
)

// likely has the steps of .ci/run that vary one thing: the way to install, the operating system, or the version of go-redis or of the server.
// Their inputs are only the files that this can make a difference to. The nightly workflow runs them whatever has changed.
var likely = map[string][]source{
	// otel is built against an earlier version of the root module there. A module's zip file has rules for the names of files.
	"install-check": {files(".ci/install-check", "cmd", "otel"), requirements, names(":!integration", ":!examples", ":!*_test.go"),
		filesWith(`^//go:embed`, "*.go", ":!integration", ":!examples")},
	"cross-build": {requirements, packagesWith(`^//go:build|"syscall"|x/sys/`, "*.go", ":!*_test.go", ":!integration", ":!examples")},
	"test-newest": goRedis,
	"test-oldest": append(slices.Clone(goRedis), files("integration/suites/topologies")),
	"compat SHORT=1": {files("integration/compat.sh", "integration/fetch.sh", "integration/servers", "integration/suites/scripts",
		"integration/suites/topologies", "internal/cluster", "internal/node", "internal/protocol", "internal/resp", "internal/sentinel",
		"internal/voters/serverinfo")},
	"test-model": complete["model"],
}

// sourcesOf finds a target with its variables, or else without them.
func sourcesOf(args []string) ([]source, error) {
	run := strings.Join(args, " ")
	target, _, _ := strings.Cut(run, " ")
	for _, sources := range [][]source{likely[run], complete[target]} {
		if sources != nil {
			return sources, nil
		}
	}
	return nil, fmt.Errorf("the inputs of make %q are not known: add them to integration/inputs/targets.go", run)
}
