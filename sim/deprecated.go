package sim

import (
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/counts"
	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/scenario"
	"github.com/detcd/detcd/sim/setup"
	"github.com/detcd/detcd/sim/stage"
)

// Choice has moved.
//
// Deprecated: Use plan.Choice.
type Choice = plan.Choice

// Plan has moved.
//
// Deprecated: Use plan.Plan.
type Plan = plan.Plan

// PlanEvent has moved.
//
// Deprecated: Use plan.Event.
type PlanEvent = plan.Event

// Counts has moved.
//
// Deprecated: Use counts.Counts.
type Counts = counts.Counts

// Tally has moved.
//
// Deprecated: Use counts.Tally.
type Tally = counts.Tally

// Failure has moved.
//
// Deprecated: Use cluster.Failure.
type Failure = cluster.Failure

// Run has moved.
//
// Deprecated: Use scenario.Run.
type Run = scenario.Run

// Setup has moved.
//
// Deprecated: Use setup.Setup.
type Setup = setup.Setup

// LagSetup has moved.
//
// Deprecated: Use setup.LagSetup.
type LagSetup = setup.LagSetup

// PostSetup has moved.
//
// Deprecated: Use setup.PostSetup.
type PostSetup = setup.PostSetup

// Rates has moved.
//
// Deprecated: Use setup.Rates.
type Rates = setup.Rates

// Stage has moved.
//
// Deprecated: Use stage.Stage.
type Stage = stage.Stage

// StageCall has moved.
//
// Deprecated: Use stage.Call.
type StageCall = stage.Call

// StageWatch has moved.
//
// Deprecated: Use stage.Watch.
type StageWatch = stage.Watch

// Trial runs plans while a failure is shrunk.
//
// Deprecated: Use shrink.Trial.
type Trial func(plans []*plan.Plan) int

// TypeEvent has moved.
//
// Deprecated: Use plan.TypeEvent.
const TypeEvent = plan.TypeEvent

// ErrLost has moved.
//
// Deprecated: Use stage.ErrLost.
var ErrLost = stage.ErrLost

// ErrRefused has moved.
//
// Deprecated: Use stage.ErrRefused.
var ErrRefused = stage.ErrRefused

// ErrTimeout has moved.
//
// Deprecated: Use stage.ErrTimeout.
var ErrTimeout = stage.ErrTimeout

// HandFaults has moved.
//
// Deprecated: Use stage.HandFaults.
func HandFaults() []string {
	return stage.HandFaults()
}

// NewStage has moved.
//
// Deprecated: Use stage.New.
func NewStage(p *Plan, stopAt uint64) (*Stage, error) {
	return stage.New(p, stopAt)
}
