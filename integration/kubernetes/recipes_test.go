package kubernetes

import (
	"os"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
)

// recipe decodes the manifest in the section of docs/recipes.md for a kind. Tests in
// integration/suites/command run its commands.
func recipe[T any](t *testing.T, kind string) (object T) {
	page, err := os.ReadFile("../../docs/recipes.md")
	require.NoError(t, err)
	block := regexp.MustCompile("(?s)\n## Kubernetes " + kind + "\n.*?```yaml\n(.*?)```").FindSubmatch(page)
	require.NotNil(t, block)
	require.NoError(t, decodeStrictly(string(block[1]), &object))
	return object
}

// duration returns the value of one of redlock's flags.
func duration(t *testing.T, c core.Container, flag string) time.Duration {
	require.Contains(t, c.Args, flag)
	d, err := time.ParseDuration(c.Args[slices.Index(c.Args, flag)+1])
	require.NoError(t, err)
	return d
}

func seconds[N int32 | int64](n N) time.Duration { return time.Duration(n) * time.Second }

func TestTheRolloutOfALeaderEnds(t *testing.T) {
	d := recipe[apps.Deployment](t, "Deployment")
	require.Equal(t, apps.SchemeGroupVersion.WithKind("Deployment"), d.GroupVersionKind())
	require.Equal(t, d.Spec.Template.Labels, d.Spec.Selector.MatchLabels)
	require.Equal(t, "0", d.Spec.Strategy.RollingUpdate.MaxUnavailable.String())
	require.Positive(t, d.Spec.Strategy.RollingUpdate.MaxSurge.IntValue())
	c := d.Spec.Template.Spec.Containers[0]
	require.Nil(t, c.StartupProbe)
	for _, probe := range []*core.Probe{c.ReadinessProbe, c.LivenessProbe} {
		require.NotNil(t, probe.Exec, "a standby listens on no port")
		require.Greater(t, seconds(probe.TimeoutSeconds), 5*time.Second, "nodes that hang would fail it")
	}
	const ttl = 30 * time.Second
	require.NotContains(t, c.Args, "--ttl")
	require.Greater(t, seconds(c.LivenessProbe.PeriodSeconds*(c.LivenessProbe.FailureThreshold-1)), ttl, "a killed container's lock would fail its successor")
}

func TestALeadersPodHasTimeToStop(t *testing.T) {
	pod := recipe[apps.Deployment](t, "Deployment").Spec.Template.Spec
	c := pod.Containers[0]
	require.Equal(t, []string{"redlock"}, c.Command, "PID 1 gets the TERM")
	require.Greater(t, seconds(*pod.TerminationGracePeriodSeconds), duration(t, c, "--grace"))
	require.Contains(t, c.Args, "$(POD)")
	require.Equal(t, "POD", c.Env[0].Name)
	require.Equal(t, "metadata.name", c.Env[0].ValueFrom.FieldRef.FieldPath)
}

func TestTheHoldOfALateCronJobEndsBeforeTheNextRun(t *testing.T) {
	cron := recipe[batch.CronJob](t, "CronJob")
	require.Equal(t, batch.SchemeGroupVersion.WithKind("CronJob"), cron.GroupVersionKind())
	require.Regexp(t, `^\d+ \d+ \* \* \*$`, cron.Spec.Schedule)
	job := cron.Spec.JobTemplate.Spec
	c := job.Template.Spec.Containers[0]
	latest, hold := seconds(*cron.Spec.StartingDeadlineSeconds+*job.ActiveDeadlineSeconds), duration(t, c, "--once")
	require.Greater(t, hold, latest, "a late pod would run the job again")
	require.Less(t, latest+hold, 24*time.Hour)
	require.Greater(t, seconds(*job.ActiveDeadlineSeconds), duration(t, c, "--max-hold"))
	require.Zero(t, *job.BackoffLimit)
}
