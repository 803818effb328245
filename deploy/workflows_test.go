package deploy_test

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v2"
)

// What the public host runs is a target of make, so that anybody can run it, too.
func TestWorkflows_CallTargetsThatExist(t *testing.T) {
	rules := read(t, "../Makefile") + read(t, "../sim.mk") + read(t, "../bench/bench.mk") + read(t, "deploy.mk") +
		read(t, "../cmd/detcd-torture/torture.mk") + read(t, "../netio/bucket/buckettest/s3.mk")
	paths, err := filepath.Glob("../.github/workflows/*.yaml")
	if err != nil || len(paths) == 0 {
		t.Fatalf("no workflows, error %v", err)
	}
	for _, path := range paths {
		var workflow struct {
			Jobs map[string]struct {
				Steps []struct{ Run string }
			}
		}
		if err := yaml.Unmarshal([]byte(read(t, path)), &workflow); err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		targets := 0
		for _, job := range workflow.Jobs {
			for _, step := range job.Steps {
				words := strings.Fields(step.Run)
				if len(words) < 2 || words[0] != "make" {
					continue
				}
				targets++
				if !regexp.MustCompile(`(?m)^` + words[1] + `:`).MatchString(rules) {
					t.Errorf("%s runs %q: there is no such target", path, step.Run)
				}
			}
		}
		if targets == 0 {
			t.Errorf("%s calls no target of make", path)
		}
	}
}
