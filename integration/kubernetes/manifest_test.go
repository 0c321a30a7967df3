// Package kubernetes checks docs/deploy/kubernetes.yaml and the manifests of docs/recipes.md with
// Kubernetes' own types. It is a module of its own, to keep these out of all others.
package kubernetes

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
	"sigs.k8s.io/json"
	"sigs.k8s.io/yaml"
)

type manifest struct {
	service core.Service
	budget  policy.PodDisruptionBudget
	set     apps.StatefulSet
}

func decode(text string) (m manifest, _ error) {
	objects, documents := []any{&m.service, &m.budget, &m.set}, strings.Split(text, "\n---\n")
	if len(documents) != len(objects) {
		return m, fmt.Errorf("%d documents instead of %d", len(documents), len(objects))
	}
	for i, document := range documents {
		if err := decodeStrictly(document, objects[i]); err != nil {
			return m, err
		}
	}
	return m, nil
}

// decodeStrictly refuses unknown and duplicate fields, and heeds case, as the API server does with
// strict field validation.
func decodeStrictly(document string, object any) error {
	data, err := yaml.YAMLToJSONStrict([]byte(document))
	if err != nil {
		return err
	}
	violations, err := json.UnmarshalStrict(data, object)
	return errors.Join(append(violations, err)...)
}

func load(t *testing.T) (string, manifest) {
	text, err := os.ReadFile("../../docs/deploy/kubernetes.yaml")
	require.NoError(t, err)
	m, err := decode(string(text))
	require.NoError(t, err)
	return string(text), m
}

func TestManifestDecodesStrictly(t *testing.T) {
	text, m := load(t)
	require.Equal(t, core.SchemeGroupVersion.WithKind("Service"), m.service.GroupVersionKind())
	require.Equal(t, policy.SchemeGroupVersion.WithKind("PodDisruptionBudget"), m.budget.GroupVersionKind())
	require.Equal(t, apps.SchemeGroupVersion.WithKind("StatefulSet"), m.set.GroupVersionKind())
	for right, wrong := range map[string]string{"readinessProbe": "readinessprobe", "periodSeconds": "timeoutSeconds", `"yes"`: "yes", "2Gi": "2GB"} {
		_, err := decode(strings.Replace(text, right, wrong, 1))
		require.Error(t, err, wrong)
	}
}

func TestOneServerAtATimeLosesItsVote(t *testing.T) {
	_, m := load(t)
	pod := m.set.Spec.Template
	require.Equal(t, pod.Labels, m.set.Spec.Selector.MatchLabels)
	require.Equal(t, pod.Labels, m.budget.Spec.Selector.MatchLabels)
	require.Equal(t, "1", m.budget.Spec.MaxUnavailable.String())
	require.Equal(t, apps.StatefulSetUpdateStrategy{Type: apps.RollingUpdateStatefulSetStrategyType}, m.set.Spec.UpdateStrategy)
	require.NotNil(t, pod.Spec.Containers[0].ReadinessProbe.Exec)
	require.Nil(t, pod.Spec.Containers[0].LivenessProbe)
	require.Nil(t, pod.Spec.Containers[0].StartupProbe)
}

func TestServersReachEachOtherBeforeTheyAreReady(t *testing.T) {
	_, m := load(t)
	require.Equal(t, apps.ParallelPodManagement, m.set.Spec.PodManagementPolicy)
	require.Equal(t, m.service.Name, m.set.Spec.ServiceName)
	require.Equal(t, m.set.Spec.Template.Labels, m.service.Spec.Selector)
	require.Equal(t, core.ClusterIPNone, m.service.Spec.ClusterIP)
	require.True(t, m.service.Spec.PublishNotReadyAddresses)
}
