//go:build linux || darwin

package run

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/cli/clitest"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

// recipe returns the first code block in a section of docs/recipes.md.
func recipe(t *testing.T, section, language string) string {
	t.Helper()
	page := clitest.ReadFile(t, "../../../docs/recipes.md")
	_, text, _ := strings.Cut(page, "\n## "+section+"\n")
	text, _, _ = strings.Cut(text, "\n## ")
	_, code, _ := strings.Cut(text, "\n```"+language+"\n")
	code, _, found := strings.Cut(code, "\n```\n")
	require.True(t, found, "no %s in the section %q", language, section)
	return code
}

// site is where the recipes run: embedded nodes, and a directory with the programs that they name.
type site struct {
	t   *testing.T
	ns  *redlocktest.Nodes
	dir string
}

// newSite makes a site. Its program is a shell script that runs in the directory.
func newSite(t *testing.T, program, script string) *site {
	s := &site{t, redlocktest.Start(t, 3), t.TempDir()}
	clitest.WriteScript(t, filepath.Join(s.dir, program), "#!/bin/sh\n"+script)
	clitest.WriteScript(t, filepath.Join(s.dir, "redlock"), "#!/bin/sh\nexec '"+os.Args[0]+`' "$@"`)
	return s
}

// host runs a line of the page, as one of several hosts.
func (s *site) host(line string) *clitest.Process {
	return clitest.Launch(s.t, s.ns, nil, clitest.Env("PATH="+s.dir+":"+os.Getenv("PATH")), func(c *exec.Cmd) {
		c.Path, c.Args, c.Dir = "/bin/sh", []string{"sh", "-c", "exec " + line}, s.dir
	})
}

// log returns what the programs have written to the file log.
func (s *site) log() string {
	text, _ := os.ReadFile(filepath.Join(s.dir, "log"))
	return string(text)
}

func (s *site) waitForLog(want string) {
	s.t.Helper()
	require.Eventually(s.t, func() bool { return s.log() == want }, clitest.Patience, 10*time.Millisecond, "the log has %q", s.log())
}

// requireOnce starts a short job on three hosts, the last one when the job has ended. One runs it, and all are content.
func (s *site) requireOnce(line string) {
	s.t.Helper()
	hosts := []*clitest.Process{s.host(line), s.host(line)}
	s.waitForLog("ran\n")
	hosts = append(hosts, s.host(line))
	for _, h := range hosts {
		h.RequireExit(0)
	}
	require.Equal(s.t, "ran\n", s.log())
}

func TestTheRecipeForCronRunsAJobOnce(t *testing.T) {
	t.Parallel()
	lines := strings.Split(recipe(t, "cron", "cron"), "\n")
	command := strings.SplitN(lines[len(lines)-1], " ", 6)[5] // after the five fields for the time
	newSite(t, "backup.sh", "echo ran >> log").requireOnce(command)
}

func TestTheRecipeForKubernetesRunsAJobOnce(t *testing.T) {
	t.Parallel()
	var job struct {
		Spec struct {
			JobTemplate struct {
				Spec struct {
					Template struct {
						Spec struct {
							Containers []struct{ Command, Args []string }
						}
					}
				}
			} `yaml:"jobTemplate"`
		}
	}
	require.NoError(t, yaml.Unmarshal([]byte(recipe(t, "Kubernetes CronJob", "yaml")), &job))
	containers := job.Spec.JobTemplate.Spec.Template.Spec.Containers
	require.Len(t, containers, 1)
	command := append(containers[0].Command, containers[0].Args...)
	newSite(t, "report.sh", "echo ran >> log").requireOnce(strings.Join(command, " "))
}

func TestTheRecipeForALeaderSurvivesItsHost(t *testing.T) {
	t.Parallel()
	_, command, _ := strings.Cut(recipe(t, "systemd", "ini"), "\nExecStart=")
	command, _, _ = strings.Cut(command, "\n")
	s := newSite(t, "scheduler", "exec 2>/dev/null; echo began >> log; trap 'echo ended >> log; exit 0' TERM; while :; do sleep 0.1; done")
	first := s.host(command)
	s.waitForLog("began\n")
	second := s.host(command)
	moreRounds(t, s.ns.Node(0), 3)
	require.Equal(t, "began\n", s.log())

	// 1. The host of the first one crashes.
	first.Signal(syscall.SIGKILL)
	s.waitForLog("began\nbegan\n")

	// 2. The service is stopped on the second one.
	third := s.host(command)
	moreRounds(t, s.ns.Node(0), 3)
	second.Signal(syscall.SIGTERM)
	second.RequireExit(0)
	s.waitForLog("began\nbegan\nended\nbegan\n")
	third.Signal(syscall.SIGTERM)
	third.RequireExit(0)
}

func TestTheRecipeForTerraformAppliesOneAtATime(t *testing.T) {
	t.Parallel()
	s := newSite(t, "terraform", `[ "$1" = apply ] && mkdir busy && sleep 0.2 && rmdir busy && echo applied >> log`) // mkdir fails if it is there
	var people []*clitest.Process
	for range 4 {
		people = append(people, s.host(recipe(t, "Terraform", "sh")))
	}
	for _, p := range people {
		p.RequireExit(0)
	}
	require.Equal(t, strings.Repeat("applied\n", 4), s.log())
}
