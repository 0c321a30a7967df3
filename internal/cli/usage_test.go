package cli_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/cli/admin"
	"github.com/redlock/redlock/internal/cli/drill"
	"github.com/redlock/redlock/internal/cli/run"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
)

// refusal returns the message for a wrong command line, which must be one short line.
func refusal(t *testing.T, args ...string) string {
	t.Helper()
	out, said := clitest.Execute(t, cli.ExitUsage, args...)
	assert.Empty(t, out)
	assert.Equal(t, 1, strings.Count(said, "\n"), said)
	assert.LessOrEqual(t, len(said), 170, said)
	return said
}

func TestTheHabitsOfFlockAreExplained(t *testing.T) {
	for line, want := range map[string]string{
		"run k ls -l":                    "put -- between",
		"run k ls -x":                    "put -- between",
		"run k df -h":                    "put -- between",
		"run -n k tar --help":            "put -- between",
		"run k curl -w x":                "put -- between",
		"lead k celery -A app":           "put -- between",
		"run -x k -- true":               "exclusive unless",
		"run -nx k true":                 "exclusive unless",
		"run --exclusive k -- true":      "exclusive unless",
		"run --timeout 5 k -- true":      "give --wait",
		"run a b --timeout=5 -- true":    "give --wait",
		"run --nb k -- true":             "give -n",
		"run k -c true":                  "-- sh -c",
		"run -u k":                       "only the part that needs the lock",
		"run -o k -- true":               "setsid -f nohup",
		"run -n=1 k -- true":             "give --permits 1 instead",
		"run -n 1 k -- true":             "give --permits 1 instead",
		"run k -n=2 -- true":             "give --permits 2 instead",
		"run --n=2 k -- true":            "give --permits 2 instead",
		"run -n3 k -- true":              "give --permits 3 instead",
		"run --wat k -- head -n=3":       "unknown flag: --wat",
		"run -shell k -- true":           "unknown flag",
		"run -child-exit-code k -- true": "unknown flag",
		"run -xw5 k -- true":             "exclusive unless",
		"run -F k -- true":               "leave it out",
		"run --verbose k -- true":        "leave it out",
		"run a b --wat -- true":          "--wat; see redlock run --help",
		"run a b --ttl 5x -- true":       "write seconds",
		"lead --timeout 5 k -- true":     "see redlock lead --help",
		"/var/lock/report.lock ls -l":    "there is no command",
	} {
		t.Run(line, func(t *testing.T) { assert.Contains(t, refusal(t, strings.Fields(line)...), want) })
	}
	for _, line := range []string{"run -h", "run k --help", "run a b --help -- true", "help run"} {
		help, _ := clitest.Execute(t, cli.ExitOK, strings.Fields(line)...)
		assert.Contains(t, help, "Examples:")
	}
}

func TestAnUnknownFlagIsNamedWithoutItsValue(t *testing.T) {
	for line, flag := range map[string]string{"list -aSECRET": "-a", "run -qaSECRET k": "-a", "run --pass=SECRET k": "--pass"} {
		said := refusal(t, strings.Fields(line)...)
		assert.Contains(t, said, "unknown flag: "+flag+";")
		assert.NotContains(t, said, "SECRET")
	}
}

func TestHelpBeginsWithExamplesAndIsShort(t *testing.T) {
	s := cli.Streams{}
	for _, cmd := range slices.Concat(run.Commands(s), admin.Commands(s), drill.Commands(s)) {
		if cmd.Hidden {
			continue
		}
		help, _ := clitest.Execute(t, cli.ExitOK, cmd.Name(), "--help")
		assert.Contains(t, strings.Split(help, "\n")[:6], "Examples:", cmd.Name())
		rows := 0
		for line := range strings.Lines(help) {
			rows += (len(line) + 78) / 80
		}
		assert.LessOrEqual(t, rows, 80, "rows of %s --help on a terminal with 80 columns", cmd.Name())
	}
}

func TestHelpShowsEachFlagOnce(t *testing.T) {
	s, flagLine := cli.Streams{}, regexp.MustCompile(`(?m)^  (?:-\w,|   ) --([\w-]+)`)
	for _, cmd := range slices.Concat(run.Commands(s), admin.Commands(s), drill.Commands(s)) {
		if cmd.Hidden {
			continue
		}
		var visible, shown []string
		cmd.InitDefaultHelpFlag()
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if !f.Hidden {
				visible = append(visible, f.Name)
			}
		})
		help, _ := clitest.Execute(t, cli.ExitOK, cmd.Name(), "--help")
		for _, match := range flagLine.FindAllStringSubmatch(help, -1) {
			shown = append(shown, match[1])
		}
		assert.ElementsMatch(t, visible, shown, cmd.Name())
	}
}

// Interactive zsh passes a comment on as arguments, and refuses a pattern that matches no file.
func TestExamplesCanBePastedIntoZsh(t *testing.T) {
	s, quoted := cli.Streams{}, regexp.MustCompile(`'[^']*'|"[^"]*"`)
	for _, cmd := range slices.Concat(run.Commands(s), admin.Commands(s), drill.Commands(s)) {
		assert.NotRegexp(t, `[#?*\[]`, quoted.ReplaceAllString(cmd.Example, ""), cmd.Name())
	}
}

// The guard is a setting of all clients: on servers in use another one is refused, or shuts the
// others out.
func TestNoRefusalAdvisesAnotherGuard(t *testing.T) {
	t.Setenv(cli.EnvNodes, "127.0.0.1:1")
	for line, want := range map[string]string{
		"run --ttl 60 k -- true":                  "give --ttl 30s or less",
		"lead --ttl 60 k -- true":                 "give --ttl 30s or less",
		"run --guard 10s k -- true":               "give --ttl 10s or less",
		"run --guard -1s k -- true":               "or 0 for none",
		"ready --ttl 60":                          "leave --ttl out",
		"ready --quorum 2":                        "that of your services",
		"run --best-effort --guard 30s k -- true": "leave out --guard",
	} {
		t.Run(line, func(t *testing.T) { assert.Contains(t, refusal(t, strings.Fields(line)...), want) })
	}
}

func TestAnImpossibleNodeTimeoutIsRefused(t *testing.T) {
	t.Setenv(cli.EnvNodes, "127.0.0.1:1")
	for _, line := range []string{"run % k --", "lead % k --", "ready %"} {
		for _, flag := range []string{"--node-timeout -1s", "--node-timeout 8s"} {
			args := strings.Fields(strings.Replace(line, "%", flag, 1))
			if strings.HasSuffix(line, "--") {
				args = append(args, os.Args[0]) // a program that every system has
			}
			assert.Contains(t, refusal(t, args...), flag)
		}
	}
}

func TestAMisplacedSecretOrFileIsNotRepeated(t *testing.T) {
	t.Setenv(cli.EnvNodes, "rediss://127.0.0.1:1")
	for _, input := range []string{"redis://u:hunter2@a:1", ":hunter2@a:1", "a:1,password=hunter2", "-----BEGIN\nhunter2\n", strings.Repeat("x", 5000) + "hunter2"} {
		for _, line := range []string{"help-%", "doctor -- %", "init -- %", "list --nodes-file %", "list --nodes-file=%", "list --cacert %",
			"list -o %", "list -a%", "run --ttl % k -- true", "drill -- %", "report -o page.html -- %"} {
			args := strings.Fields(line)
			for i := range args {
				args[i] = strings.Replace(args[i], "%", input, 1)
			}
			_, said := clitest.Execute(t, cli.ExitUsage, args...)
			assert.NotContains(t, said, "hunter2", line)
			assert.Equal(t, 1, strings.Count(said, "\n"), line)
		}
		t.Setenv("REDLOCK_TLS_CACERT", input)
		assert.NotContains(t, refusal(t, "list"), "hunter2")
		t.Setenv("REDLOCK_TLS_CACERT", "")
	}
}
