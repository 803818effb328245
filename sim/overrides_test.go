package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/sim/setup"
)

func simulateOK(t *testing.T, o Options) Result {
	t.Helper()
	r := Simulate(o)
	if r.Failure != nil {
		t.Fatalf("%s: %v\n%s", r.Line(), r.Failure, r.Replay())
	}
	return r
}

// Seed 7 draws one member, and a few seconds of faults.
func TestOverrides_NineMembersWithPartitions(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	o := setup.Overrides{Members: 9, Faults: []string{"crash", "partition"},
		Duration: 40 * time.Second, Clients: 20}
	r := simulateOK(t, Options{Seed: 7, Overrides: o, RecordPlan: true})
	injected := r.Counts.Injected
	if r.Members != 9 || len(injected) != 2 || injected["crash"] == 0 || injected["partition"] == 0 {
		t.Errorf("%s: the faults are %v", r.Line(), injected)
	}
	if c := &r.Counts; c.FaultMillis != 40_000 || c.IdleFaultMillis > 2000 || c.PorcupineChecked == 0 {
		t.Errorf("%d ms of faults, %d without requests", c.FaultMillis, c.IdleFaultMillis)
	}
	clients := map[string]bool{}
	for _, e := range r.RecordedPlan.Events {
		if e.Request != nil {
			clients[e.Value("who")] = true
		}
	}
	if len(clients) != o.Clients {
		t.Errorf("%d clients have sent random requests", len(clients))
	}
	const flags = " -seed=7 -members=9 -faults=crash,partition -duration=40s -clients=20"
	if !strings.HasSuffix(r.Replay(), flags) {
		t.Errorf("the replay line is %s", r.Replay())
	}
}

func TestOverrides_EachSelectedFaultIsInjected(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	for i, f := range setup.Selectable {
		o := setup.Overrides{Faults: []string{f.Name}, Duration: 15 * time.Second}
		r := simulateOK(t, Options{Seed: uint64(i + 1), Overrides: o})
		if strings.HasSuffix(r.Line(), ":0") || len(r.Counts.Injected) > 1 {
			t.Errorf("%s: the faults are %v", r.Line(), r.Counts.Injected)
		}
	}
}

func TestOverrides_NoFaults(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	for seed := range uint64(5) {
		o := setup.Overrides{Faults: []string{setup.NoFaults}, Duration: 5 * time.Second}
		r := simulateOK(t, Options{Seed: seed + 1, Overrides: o})
		if w := r.World; w.Crashes+w.Repeated+r.Counts.Partitions+r.Counts.Changes > 0 {
			t.Errorf("%s: %+v", r.Line(), w)
		}
	}
}
