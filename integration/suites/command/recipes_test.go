//go:build linux || darwin

package command

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/testkit/clitest"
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

// requireOnce starts a short job on three hosts, the last one when the job has ended. One runs it,
// and all are content.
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

// requireOnceAfterACrash kills redlock during its job, and starts it again.
func (s *site) requireOnceAfterACrash(line string) {
	s.t.Helper()
	crashing := s.host(line)
	s.waitForLog("ran\n")
	crashing.Signal(syscall.SIGKILL)
	crashing.Code()
	require.GreaterOrEqual(s.t, holdingLong(s.ns, "newsletter"), 2, "the job would run again after a TTL")
	s.host(line).RequireExit(0)
	require.Equal(s.t, "ran\n", s.log())
}

// container is what the tests run of a pod. integration/kubernetes checks the rest.
type container struct {
	Command, Args []string
	Readiness     execProbe `yaml:"readinessProbe"`
	Liveness      execProbe `yaml:"livenessProbe"`
}

type execProbe struct{ Exec struct{ Command []string } }

type podTemplate struct {
	Spec struct{ Containers []container }
}

func (c container) line() string { return shellLine(append(c.Command, c.Args...)) }

func shellLine(words []string) (line string) {
	for _, word := range words {
		line += "'" + strings.ReplaceAll(word, "'", `'\''`) + "' "
	}
	return line
}

func cronLine(t *testing.T) string {
	crontab := strings.Split(recipe(t, "cron", "cron"), "\n")
	return strings.SplitN(crontab[len(crontab)-1], " ", 6)[5] // after the five fields for the time
}

// cron mails whatever a job prints.
func TestTheRecipeForCronIsSilentOnFewNodes(t *testing.T) {
	for _, nodes := range []int{1, 2} {
		s := newSite(t, "send-news", "")
		s.ns = redlocktest.Start(t, nodes)
		for _, host := range []string{"runs the job", "skips it"} {
			// The node timeout is for a busy machine.
			r := s.host(strings.Replace(cronLine(t), " run ", " run --node-timeout 7s ", 1))
			r.RequireExit(0)
			require.Empty(t, r.Stdout.String()+r.Stderr.String(), "on %d nodes, the host that %s", nodes, host)
		}
	}
}

func TestTheRecipesForScheduledJobsRunThemOnce(t *testing.T) {
	t.Parallel()
	var job struct {
		Spec struct {
			JobTemplate struct {
				Spec struct{ Template podTemplate }
			} `yaml:"jobTemplate"`
		}
	}
	require.NoError(t, yaml.Unmarshal([]byte(recipe(t, "Kubernetes CronJob", "yaml")), &job))
	for name, line := range map[string]string{
		"cron":       cronLine(t),
		"Kubernetes": job.Spec.JobTemplate.Spec.Template.Spec.Containers[0].line(),
	} {
		t.Run(name, func(t *testing.T) {
			newSite(t, "send-news", "echo ran >> log").requireOnce(line)
			newSite(t, "send-news", "echo ran >> log; exec sleep 60").requireOnceAfterACrash(line)
		})
	}
}

// The test does what the kubelet does in a rollout. The worker's task, a child, lasts until the
// worker has got TERM.
func TestTheRecipeForADeploymentRollsOutAndCutsNoTask(t *testing.T) {
	var deployment struct {
		Spec struct{ Template podTemplate }
	}
	require.NoError(t, yaml.Unmarshal([]byte(recipe(t, "Kubernetes Deployment", "yaml")), &deployment))
	c := deployment.Spec.Template.Spec.Containers[0]
	s := newSite(t, "worker", `exec 2>/dev/null; trap 'touch $$; wait; exit 0' TERM
(echo debited >> log; until [ -e $$ ]; do sleep 0.05; done; echo credited >> log) & wait`)
	clitest.WriteScript(t, filepath.Join(s.dir, "check-worker"), "#!/bin/sh\n[ ! -e hangs ]")
	start := func(pod string) *clitest.Process { return s.host(strings.ReplaceAll(c.line(), "$(POD)", pod)) }
	passes := func(pod string, p execProbe) bool {
		return s.host("env POD="+pod+" "+shellLine(p.Exec.Command)).Code() == 0
	}

	// 1. The new pod becomes ready beside the old leader. Only the leader's health counts.
	old := start("pod-10")
	s.waitForLog("debited\n")
	next := start("pod-1")
	require.True(t, passes("pod-1", c.Readiness))
	require.True(t, passes("pod-10", c.Liveness))
	require.NoError(t, os.WriteFile(filepath.Join(s.dir, "hangs"), nil, 0o600))
	require.False(t, passes("pod-10", c.Liveness))
	require.True(t, passes("pod-1", c.Liveness))

	// 2. The old pod finishes its task, and the new one takes over.
	old.Signal(syscall.SIGTERM)
	old.RequireExit(0)
	require.Contains(t, s.log(), "credited")
	s.waitForLog("debited\ncredited\ndebited\n")
	next.Signal(syscall.SIGTERM)
	next.RequireExit(0)

	// 3. Without nodes a pod is not ready, but it is not restarted.
	for _, n := range s.ns.All() {
		n.Stop()
	}
	require.False(t, passes("pod-1", c.Readiness))
	require.True(t, passes("pod-1", c.Liveness))
}

// make rolling runs the unit under systemd.
func TestTheRecipeForSystemdRestartsSlowlyCanBeEnabledAndHasNoPassword(t *testing.T) {
	unit := recipe(t, "systemd", "ini")
	require.Contains(t, unit, "\nRestart=always\nRestartSec=5\n", "systemd gives up after five starts in 10 s")
	require.Contains(t, unit, "\n[Install]\nWantedBy=multi-user.target")
	require.Contains(t, unit, "\nEnvironmentFile=/")
	require.NotContains(t, unit, "REDLOCK_NODES")
	require.NotContains(t, unit, "--nodes ")
}

func TestTheRecipeForALeaderSurvivesItsHost(t *testing.T) {
	t.Parallel()
	unit := recipe(t, "systemd", "ini")
	require.Contains(t, unit, "\nKillMode=mixed\n", "systemd would signal the workers itself")
	_, command, _ := strings.Cut(unit, "\nExecStart=")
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
	// mkdir fails if the directory is there.
	s := newSite(t, "terraform", `[ "$1" = apply ] && mkdir busy && sleep 0.2 && rmdir busy && echo applied >> log`)
	var people []*clitest.Process
	for range 4 {
		people = append(people, s.host(recipe(t, "Terraform", "sh")))
	}
	for _, p := range people {
		p.RequireExit(0)
	}
	require.Equal(t, strings.Repeat("applied\n", 4), s.log())
}
