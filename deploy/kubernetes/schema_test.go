// Package kubernetes checks the manifests here, and kubeadm's patch, with Kubernetes' own types.
package kubernetes

import (
	"os"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	policy "k8s.io/api/policy/v1"
	"sigs.k8s.io/yaml"
)

// A field that Kubernetes does not have, or one of another type, is an error.
func TestManifests_HaveOnlyFieldsThatExist(t *testing.T) {
	kinds := map[string]func() any{
		"v1 Service":                    func() any { return new(core.Service) },
		"v1 Pod":                        func() any { return new(core.Pod) },
		"v1 ConfigMap":                  func() any { return new(core.ConfigMap) },
		"apps/v1 StatefulSet":           func() any { return new(apps.StatefulSet) },
		"batch/v1 CronJob":              func() any { return new(batch.CronJob) },
		"policy/v1 PodDisruptionBudget": func() any { return new(policy.PodDisruptionBudget) },

		"networking.k8s.io/v1 NetworkPolicy": func() any { return new(networking.NetworkPolicy) },
	}
	for path, want := range map[string]int{"detcd.yaml": 6, "drill.yaml": 1,
		"../kubeadm/etcd0+strategic.yaml": 1} {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		objects := strings.Split(string(text), "\n---\n")
		if len(objects) != want {
			t.Errorf("%s has %d objects, not %d", path, len(objects), want)
		}
		for _, o := range objects {
			var what struct{ APIVersion, Kind string }
			if err := yaml.Unmarshal([]byte(o), &what); err != nil {
				t.Fatalf("%s: %v", path, err)
			}
			kind := kinds[what.APIVersion+" "+what.Kind]
			if kind == nil {
				t.Errorf("%s: what is a %s %s?", path, what.APIVersion, what.Kind)
				continue
			}
			if err := yaml.UnmarshalStrict([]byte(o), kind()); err != nil {
				t.Errorf("%s, %s: %v", path, what.Kind, err)
			}
		}
	}
}
