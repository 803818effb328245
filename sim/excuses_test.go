package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/scenario"
	"github.com/detcd/detcd/sim/world"
)

// wantPlantedFailure runs a plan, in which arrange makes a check fail with the message "planted".
// The damage ledger must not excuse that.
func wantPlantedFailure(t *testing.T, text string, arrange func(*run)) {
	t.Helper()
	p, err := ReadPlan(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	config, err := planSetup(p)
	if err != nil {
		t.Fatal(err)
	}
	r := &run{Run: scenario.New(config, nil, false)}
	defer r.Close()
	r.Clients.Plan, r.Clients.Audit = p, plan.NewAudit(p)
	arrange(r)
	r.Guarded(r.runPhases)
	if r.Failure == nil || r.Failure.Message != "planted" {
		t.Errorf("got the failure %v, with the exemptions %v", r.Failure, r.Counts.Exemptions)
	}
}

const twoWipes = `set FaultPhase 8s
3s client who=0 at=m0 PutRequest key:"a" value:"1"
4s rot who=m2
5s wipe who=0 alone
5s wipe who=1 alone
`

func TestDamage_ACorruptMemberExcusesNoBootstrap(t *testing.T) {
	wantPlantedFailure(t, twoWipes, func(r *run) {
		r.World.After(7*time.Second, world.Fault, func() {
			r.Failf("no member comes back without its data", "planted")
		})
	})
}

func TestDamage_AForkExcusesNoStepOfTheRunbook(t *testing.T) {
	wantPlantedFailure(t, twoWipes+"5s wipe who=2 alone\n", func(r *run) {
		r.On.Rival.Add(func(*cluster.Cluster) { r.Failf("durability", "planted") })
	})
}

func TestDamage_AHarmlessFaultExcusesNoOldCopy(t *testing.T) {
	const text = `set FaultPhase 25s
4s old-copy who=m1 back=4s single
7s client who=0 at=m1 PutRequest key:"a" value:"1"
`
	wantPlantedFailure(t, text, func(r *run) {
		r.On.Started.Add(func(p *cluster.Process) {
			if p.Replica.Behind == 0 {
				return
			}
			r.Effects.SlowDisk(p.Replica.Host, 101)
			r.Effects.Delay(r.Replicas[0].Host, r.Replicas[2].Host, port.Normal, time.Second)
			r.World.After(time.Microsecond, world.Fault, func() {
				r.Failf("a leader has all that was committed", "planted")
			})
		})
	})
}
