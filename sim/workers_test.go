package sim_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/sim"
)

// asWorker makes the test binary run "SEED KIND", and print its result. Runs need processes to use
// several cores, as each replaces crypto/rand.Reader and records marks globally.
const asWorker = "DETCD_SIM_TEST_WORKER"

func work() {
	var o sim.Options
	if _, err := fmt.Sscanf(os.Getenv(asWorker), "%d %q", &o.Seed, &o.Kind); err != nil {
		log.Fatal(err)
	}
	if err := json.NewEncoder(os.Stdout).Encode(sim.Simulate(o)); err != nil {
		log.Fatal(err)
	}
}

// simulateAll runs seeds on all cores, adds their results to sum, and explains each failure.
func simulateAll(t *testing.T, runs []sim.Options, sum *sim.Totals) {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	results := make([]sim.Result, len(runs))
	errs := make([]error, len(runs))
	permits := make(chan struct{}, runtime.GOMAXPROCS(0))
	var workers sync.WaitGroup
	for i, o := range runs {
		permits <- struct{}{}
		workers.Go(func() {
			defer func() { <-permits }()
			results[i], errs[i] = simulateIn(t, self, o)
		})
	}
	workers.Wait()
	for i, r := range results {
		if errs[i] != nil {
			t.Errorf("-seed=%d -kind=%s: %v", runs[i].Seed, runs[i].Kind, errs[i])
			continue
		}
		if r.Failure != nil {
			t.Fail()
			r = sim.Simulate(runs[i]) // JSON has lost parts of the explanation
		}
		judge(t, r, sum)
	}
}

// simulateIn runs one seed in a worker process, which a hang does not outlive.
func simulateIn(t *testing.T, binary string, o sim.Options) (r sim.Result, err error) {
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	cmd := exec.CommandContext(ctx, binary)
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1", "GOGC=400",
		fmt.Sprintf("%s=%d %q", asWorker, o.Seed, o.Kind))
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return r, err
	}
	return r, json.Unmarshal(out, &r)
}

func judge(t *testing.T, r sim.Result, sum *sim.Totals) {
	t.Helper()
	t.Log(r.Line())
	if sum.Add(r); r.Failure != nil {
		t.Error(sim.Explain(r, inDir(t.ArtifactDir())))
	}
}
