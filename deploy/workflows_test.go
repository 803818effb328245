package deploy_test

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v2"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// What the public host runs is a target of make, so that anybody can run it, too.
func TestWorkflows_CallTargetsThatExist(t *testing.T) {
	known := suite.MakeTargets(t)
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
				if !slices.Contains(known, words[1]) {
					t.Errorf("%s runs %q: there is no such target", path, step.Run)
				}
			}
		}
		if targets == 0 {
			t.Errorf("%s calls no target of make", path)
		}
	}
}
