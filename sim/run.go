// Package sim runs a whole cluster in a simulated world: production's members, clients, faults, and
// checks of every invariant. One seed decides the setup and every event, and gives an identical run
// on every platform.
//
// This package has the phases of a run, and its result. DESIGN.md describes the packages below it.
//
// Concurrency: a run uses the caller's goroutine. It temporarily replaces crypto/rand.Reader, from
// which Raft draws election timeouts, so parallel runs need separate processes.
package sim

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/sim/actor"
	"github.com/detcd/detcd/sim/check/liveness"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/report/counts"
	"github.com/detcd/detcd/sim/report/explain"
	"github.com/detcd/detcd/sim/report/timeline"
	"github.com/detcd/detcd/sim/scenario"
	"github.com/detcd/detcd/sim/setup"
	"github.com/detcd/detcd/sim/world"
)

// Options configures a run.
type Options struct {
	Seed uint64
	// Kind, if not empty, selects a focused run of that kind: see setup.Kinds.
	Kind string
	// Overrides replace parts of what Seed draws. A plan has its own settings.
	Overrides setup.Overrides
	// Trace, if not nil, gets a line for each event (see world.Tracer).
	Trace io.Writer
	// Mixed starts the run with members of two builds, regardless of the seed.
	Mixed bool
	// Story, if not nil, receives the readable log, which is expensive. A run with a story or a
	// trace can explain its failure.
	Story io.Writer
	// Without names an invariant to ignore, to see whether another one catches the same bug.
	Without string
	// Plan, if not nil, is used instead of Seed.
	Plan *plan.Plan
	// StopAt is the event before which a debugger stops, or 0.
	StopAt uint64
	// RecordedPlan records the run's choices in Result.RecordedPlan.
	RecordPlan bool
	// Timeline fills Result.Timeline. It does not change the run.
	Timeline bool
}

// Result is the outcome of a run.
type Result struct {
	Seed        uint64
	Fingerprint uint64
	Members     int             // all that ever belonged to the cluster, including added and removed ones
	Kind        string          // as Options.Kind
	Mixed       bool            // as Options.Mixed
	Without     string          // as Options.Without
	Overrides   setup.Overrides // as Options.Overrides
	Simulated   time.Duration
	Events      uint64
	Ops         int
	World       world.Counts
	Counts      counts.Counts
	// Marks are the names of the marks that the run has reached (see package mark).
	Marks   []string
	Failure *cluster.Failure
	// Story is the log around the failure, if the run recorded one.
	Story string
	// Timeline is the run on one screen: setup, main events, checks and verdict.
	Timeline string `json:"-"`
	// Plan is the plan that the run followed, or nil for a seed. RecordedPlan, if set, is a plan
	// that reproduces the run.
	Plan, RecordedPlan *plan.Plan `json:"-"`
	// FollowedPlan is Plan without what the run has ignored: see plan.Findings.
	FollowedPlan *plan.Plan `json:"-"`
	// Warnings describe the lines of a passing plan that did not have their effect.
	Warnings []string `json:",omitempty"`
	// Visualize visualizes the history that porcupine rejected. It is nil otherwise.
	Visualize func(io.Writer) error `json:"-"`
}

// run is a simulation directed by a seed or a plan.
type run struct {
	*scenario.Run
	mixed    bool               // Options.Mixed
	selected bool               // Options.Overrides names the run's only faults
	timeline *timeline.Recorder // nil without Options.Timeline
	played   []string           // the scenarios that have begun
	reached  []string           // the parts that this kind of run has
}

// Simulate runs one seed.
func Simulate(o Options) Result {
	defer func(prev io.Reader) { rand.Reader = prev }(rand.Reader)
	if o.Kind == setup.KindWhole {
		o.Kind = ""
	}
	if o.Plan != nil {
		o.Overrides = setup.Overrides{}
	}
	config, err := o.setup()
	restore, thresholdErr := config.ApplyThresholds()
	defer restore()
	if err = errors.Join(err, thresholdErr); err != nil {
		return Result{
			Plan:    o.Plan,
			Failure: &cluster.Failure{Invariant: plan.Invariant, Message: err.Error()},
		}
	}
	var tracer *world.Tracer
	if o.Trace != nil {
		tracer = world.NewTracer(o.Trace)
	}
	r := &run{Run: scenario.New(config, tracer, o.Story != nil || o.Trace != nil), mixed: o.Mixed}
	defer r.Close()
	r.Without = o.Without
	r.selected = len(o.Overrides.Faults) > 0
	r.Clients.Plan = o.Plan
	if o.Plan != nil {
		r.Until = o.Plan.Until
		r.Clients.Audit = plan.NewAudit(o.Plan)
	}
	r.World.StopAt(o.StopAt)
	if o.RecordPlan {
		r.Clients.RecordPlan()
	}
	var reporter *explain.Reporter
	if r.Story.Telling {
		reporter = explain.New(r.Clients)
	}
	if o.Timeline {
		r.timeline = timeline.Record(r.Clients)
	}
	result := Result{Seed: config.Seed, Kind: o.Kind, Plan: o.Plan, Mixed: o.Mixed, Without: o.Without,
		Overrides: o.Overrides}
	outer := current.Swap(&Running{result: result, world: r.World})
	defer current.Store(outer)
	mark.Begin()
	r.Guarded(r.runPhases)
	result.Marks, result.Fingerprint = mark.End(), r.World.Fingerprint()
	if r.Failure == nil {
		r.Guarded(func() { result.Visualize = r.Clients.CheckHistory() })
	}
	if o.Plan != nil {
		r.auditPlan(&result)
	}
	r.writeOutputs(tracer, o.Story)
	if o.RecordPlan {
		result.RecordedPlan = r.Clients.RecordedPlan(config.Fields(), slices.DeleteFunc(planNames().Parts, r.skipped))
	}
	if reporter != nil {
		result.Story = reporter.Report()
	}
	result.Members = len(r.Replicas)
	result.Ops = len(r.Clients.History)
	result.Failure = r.Failure
	result.Simulated, result.Events = r.World.Now(), r.World.Count()
	result.World = r.World.Counts
	result.Counts = r.Counts
	if o.Timeline {
		result.Timeline = r.timeline.Report(result.Replay())
	}
	return result
}

func (o *Options) setup() (setup.Setup, error) {
	if o.Plan == nil {
		return o.Overrides.Draw(o.Seed, o.Kind, fault.Rates())
	}
	return planSetup(o.Plan)
}

// writeOutputs writes the trace and the story, if requested.
func (r *run) writeOutputs(tracer *world.Tracer, storyOut io.Writer) {
	if tracer != nil {
		if err := tracer.Flush(); err != nil {
			r.Failf("trace", "the trace can't be written: %v", err)
		}
	}
	if storyOut != nil {
		r.Story.Finish(r.Checks.CommittedLog)
		if err := r.Story.WriteAll(storyOut); err != nil {
			r.Failf("story", "the story can't be written: %v", err)
		}
	}
}

// runPhases runs the phases that DESIGN.md explains.
func (r *run) runPhases() {
	if r.Setup.Kind == setup.KindLiveness {
		r.runLiveness()
		return
	}
	r.runParts(bootstrapFaults)
	fault.StartInitialMembers(r.Faults)
	r.Clients.AddMix()
	actor.FollowPlan(r.Actors)
	r.runParts(actorParts())
	r.Faults.Begin()
	r.injectFaults()
	r.Faults.Freeze()
	if r.Setup.HasQuota() {
		actor.AddQuotaOperator(r.Actors) // a plan may set a quota, and leave the operator out
	}
	if !scenario.OutlastsFaults(r.Run) {
		return
	}
	if r.Setup.Kind != "" {
		r.endFocused()
		return
	}
	r.runParts(livenessPhase)
	r.Faults.Heal()
	scenario.Repair(r.Run, "after the faults end")
	r.runParts(steadyChecks)
	r.runParts(restChecks)
	r.runOnePart(scenarios)
	r.runParts(dataChecks)
	r.runOnePart(disasters)
	r.runParts(migrations)
}

// runLiveness is a focused run: a new cluster under load gets one set of faults.
func (r *run) runLiveness() {
	liveness.MonitorDisks(r.Cluster)
	fault.StartInitialMembers(r.Faults)
	r.Faults.Freeze()
	r.Clients.Part = setup.KindLiveness
	liveness.CheckShort(r.Clients, r.Faults.Stop)
	r.Clients.Part = ""
	r.endFocused()
}

// endFocused heals a focused run, and judges the processes that have been through its faults.
func (r *run) endFocused() {
	r.Faults.Heal()
	scenario.Repair(r.Run, "after the faults end")
	r.runParts(restChecks)
	r.runParts(bucketChecks)
	r.runParts(lastParts[r.Setup.Kind])
	r.AwaitConvergence()
}

// busyRate is the minimum number of acknowledged writes per second in a busy run's fault phase.
const busyRate = 50

// injectFaults runs the fault phase, which ends with the workload.
func (r *run) injectFaults() {
	r.Advance(r.Setup.FaultPhase, func() bool {
		return r.Clients.HistoryFull() || r.Clients.Damage.Forked()
	})
	n := &r.Counts
	n.FaultMillis = uint64(r.World.Now().Milliseconds())
	n.IdleFaultMillis = n.FaultMillis
	if h := r.Clients.History; len(h) > 0 {
		n.IdleFaultMillis -= min(n.FaultMillis, h[len(h)-1].Call/uint64(time.Millisecond))
	}
	if n.FaultWrites*1000 >= busyRate*max(1, n.FaultMillis) {
		n.BusyRuns = 1
	}
	if r.timeline != nil {
		r.timeline.FaultsEnd()
	}
}

// ReadPlanFile is ReadPlan for a file. The commands in a failure report name that file.
func ReadPlanFile(path string) (*plan.Plan, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	p, err := ReadPlan(bytes.NewReader(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if len(p.Set)+len(p.With)+len(p.Events) == 0 {
		return nil, fmt.Errorf("%s: the plan is empty: it needs a setting or an event", path)
	}
	p.Path = path
	return p, nil
}
