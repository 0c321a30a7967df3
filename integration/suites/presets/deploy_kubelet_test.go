//go:build linux

package presets

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/harness"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

// statefulSet is what it takes to run the manifest's pods. integration/kubernetes checks all of it.
type statefulSet struct {
	Metadata struct{ Name string }
	Spec     struct {
		ServiceName string `yaml:"serviceName"`
		Replicas    int
		Template    struct {
			Spec struct{ Containers [1]container }
		}
	}
}

type container struct {
	Args  []string
	Ports [1]struct {
		Number int `yaml:"containerPort"`
	}
	Env []struct {
		Name, Value string
		From        map[string]map[string]string `yaml:"valueFrom"`
	}
	Probe struct {
		Exec    struct{ Command []string }
		Period  int `yaml:"periodSeconds"`
		Timeout int `yaml:"timeoutSeconds"`
	} `yaml:"readinessProbe"`
}

// kubelet runs the manifest's servers and probes as local processes. Addresses stand in for the
// pods' DNS names.
type kubelet struct {
	*deployment
	set statefulSet
	container
}

func newKubelet(t *testing.T, timing harness.Timing) *kubelet {
	k := &kubelet{}
	documents := strings.Split(read(t, files+"kubernetes.yaml"), "\n---\n")
	require.NoError(t, yaml.Unmarshal([]byte(documents[len(documents)-1]), &k.set))
	k.container = k.set.Spec.Template.Spec.Containers[0]
	var args []string
	for _, arg := range k.Args {
		args = append(args, expand(arg, k.variables(0)))
	}
	// Unlike pods, the servers would all stall on one disk.
	k.deployment = deployed(t, timing, k.set.Spec.Replicas, append(args, "--appendfsync", "no")...)
	return k
}

func (k *kubelet) podName(i int) string { return fmt.Sprintf("%s-%d", k.set.Metadata.Name, i) }

// variables returns a pod's environment. A value may refer to those before it.
func (k *kubelet) variables(pod int) map[string]string {
	all := map[string]string{}
	for _, v := range k.Env {
		switch {
		case v.From["secretKeyRef"]["key"] == "password":
			all[v.Name] = password
		case v.From["fieldRef"]["fieldPath"] == "metadata.name":
			all[v.Name] = k.podName(pod)
		default:
			all[v.Name] = expand(v.Value, all)
		}
	}
	return all
}

var reference = regexp.MustCompile(`\$\(\w+\)`)

func expand(text string, variables map[string]string) string {
	return reference.ReplaceAllStringFunc(text, func(ref string) string { return variables[strings.Trim(ref, "$()")] })
}

// probe runs a pod's readiness probe once.
func (k *kubelet) probe(pod int) error {
	variables := k.variables(pod)
	variables["KEYSPACE_FLAGS"] += k.keyspaceFlags()
	env := []string{"PATH=" + filepath.Dir(command(k.t)) + ":" + os.Getenv("PATH")}
	for name, value := range variables {
		for i := range k.Nodes {
			value = strings.ReplaceAll(value, fmt.Sprintf("%s.%s:%d", k.podName(i), k.set.Spec.ServiceName, k.Ports[0].Number), k.addr(i))
		}
		if name == "REDLOCK_NODES" {
			require.Equal(k.t, k.URLs, strings.Fields(value), "the probe must list every pod")
		}
		env = append(env, name+"="+value)
	}
	out, err := run(time.Duration(k.Probe.Timeout)*time.Second, env, k.Probe.Exec.Command...)
	require.NotContains(k.t, out, password, "a failed probe's output goes into the pod's events")
	if err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// awaitReady probes a pod until it is ready.
func (k *kubelet) awaitReady(pod int, started time.Time) {
	k.t.Helper()
	require.NoError(k.t, harness.Poll(k.Wait()+time.Minute, func() error {
		err := k.probe(pod)
		if err != nil {
			time.Sleep(k.paced(time.Duration(k.Probe.Period) * time.Second))
		}
		return err
	}))
	k.requireVote(pod, started)
	k.t.Logf("%s is ready after %v", k.podName(pod), time.Since(started).Round(time.Second/10))
}

func TestProbesAloneMakeNewServersReady(t *testing.T) {
	t.Parallel()
	k, started := newKubelet(t, brief), time.Now()
	for pod := range k.Nodes {
		k.awaitReady(pod, started)
	}
	requireHealthy(t, k.URLs)
}
