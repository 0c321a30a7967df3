package main

import (
	"fmt"
	"strings"
)

// What tests build, start or read while they run. Their imports do not show that.
var (
	command     = program(".", "./cmd/redlock")
	service     = program("examples/payments", ".")
	runner      = program("integration", "./runner")
	transcripts = files("internal/protocol/testdata")
	aclRules    = files("docs/setup.md", "docs/cluster.md")
	manual      = files("README.md", "docs/tutorial.md", "docs/recipes.md", "docs/migration.md", "docs/fencing.md", "docs/*.json", "docs/*.yaml", "docs/deploy")
)

var presets = tests("integration", "./suites/presets")

// complete has all inputs of each step of make verify, package by package.
var complete = map[string][]source{
	"sim":       {tests("integration", "./sim"), program("integration", "./sim/exact")},
	"model":     {tests("integration", "./model")},
	"mutants":   {tests(".", "./..."), tests("integration", "./mutants", "./sim", "./suites/command", "./fencesqltest")},
	"test-race": {tests(".", "./internal/locktest", "./redlocktest"), tests("examples/payments", "./...")},
	"fuzz":      {testsWith(`^func Fuzz`)},

	"test-servers": {files("integration/test.sh"), runner, realTimeTests, command, service, transcripts, aclRules, manual},
	"test-containers": {files("integration/test.sh", "integration/image.sh"), runner, presets, transcripts,
		tests("integration", "./servers", "./suites/scripts", "./suites/locking")},
	"compat": {files("integration/compat.sh", "integration/fetch.sh"), runner, presets, command, transcripts, aclRules,
		tests("integration", "./suites/scripts", "./suites/topologies", "./suites/operations", "./suites/locking")},
	"releases": {files("integration/test.sh"), runner, tests("integration", "./releases"),
		command, program(".", ".", "./fencesql", "./redlocktest/..."), program("otel", ".")},

	"ordinary":   {presets, command},
	"fleet":      {presets},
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
	clients      = files(".ci/versions", "go.mod", "integration/go.mod", "internal/goredis", "internal/sentinel", "internal/target")
	useGoRedis   = filesWith(`redis/go-redis`, forUsers("*.go")...)
)

// forUsers returns pathspecs that leave out what users do not build.
func forUsers(pathspecs ...string) []string {
	return append(pathspecs, ":!integration", ":!examples", ":!*_test.go", ":!*.md")
}

// likely has the steps of .ci/run that vary one thing: the way to install, the operating system, or the version of go-redis or of the server.
// Their inputs are only the files that this can make a difference to. The nightly workflow runs them whatever has changed.
var likely = map[string][]source{
	// otel is built against an earlier version of the root module there. A module's zip file has rules for the names of files.
	"install-check": {files(".ci/install-check", "cmd", "otel", "integration/releases/releases_test.go"), requirements, names(forUsers()...),
		filesWith(`^//go:embed`, forUsers("*.go")...)},
	"cross-build": {requirements, packagesWith(`^//go:build|"syscall"|x/sys/`, forUsers("*.go")...),
		packagesWith(`^package`, forUsers("*_linux.go", "*_darwin.go", "*_windows.go")...)},
	"test-newest": {clients, useGoRedis, files("internal/locktest/client*", "internal/locktest/login_test.go", "internal/locktest/lookup_test.go",
		"internal/locktest/secrets_test.go", "internal/locktest/sentinel_test.go")},
	"test-oldest": {clients, useGoRedis, files("integration/suites/topologies")},
	"compat SHORT=1": {
		files("internal/cluster", "internal/node", "internal/protocol", "internal/resp", "internal/sentinel", "internal/voters", ":!*_test.go"),
		files("integration/compat.sh", "integration/fetch.sh", "integration/servers", "integration/suites/scripts", "integration/suites/topologies",
			"integration/suites/operations/acl_test.go", "integration/suites/locking/waiting_test.go", "integration/suites/presets/failover_test.go"),
		aclRules},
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
