package scenario

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/check/idle"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
)

const (
	invariantIdle       = "an idle member returns to its idle state"
	invariantAccounting = "a member's bookkeeping is true"
	// idleTimeout outlasts the backoffs that a run's faults can cause.
	idleTimeout = 6 * time.Minute
)

// IdleState waits until each flag, queue and pool of each member has had its idle value, and the
// member's status, files and bookkeeping are those of a healthy one.
func IdleState(r *Run) {
	if !r.begin(true) {
		return
	}
	deadline := r.World.Now() + idleTimeout
	for _, s := range r.Present() {
		busy := idle.Fields
		for pause := r.Setup.Ticks(1) / 3; r.Failure == nil; pause = min(pause*3/2, 5*time.Second) {
			promise, problem := invariantIdle, "is down"
			if p := s.Process; p != nil {
				now := idle.Busy(p.Member, client.API(p))
				busy = slices.DeleteFunc(now, func(f string) bool { return !slices.Contains(busy, f) })
				promise, problem = describeUnrest(r, p, busy)
			}
			if problem == "" {
				break
			}
			if r.World.Now() > deadline {
				r.Failf(promise, "after %v without faults or load, %s %s", idleTimeout, s.Name, problem)
			}
			r.sleep(pause)
		}
	}
}

// describeUnrest returns the invariant that does not hold yet for a member, and how.
func describeUnrest(r *Run, p *cluster.Process, busy []string) (promise, problem string) {
	switch status := p.Member.Status(); {
	case len(busy) > 0:
		return invariantIdle, "still has set: " + strings.Join(busy, ", ")
	case p.Replica.Host.LanesBusy():
		return invariantIdle, "still uses its disks"
	case status.Health.Cause != node.Healthy || status.Health.Wait != 0 || status.Stalled ||
		status.NeedsSpaceAlarm || status.Backpressure || status.Installing ||
		status.SnapshotOverdue ||
		status.Corrupt || status.Unsynced > 0 || status.Leader == 0 ||
		status.Backup.Problem != "" ||
		len(status.Waiting)+len(status.ForeignPeers)+status.PinnedViews > 0:
		return invariantIdle, fmt.Sprintf("reports %+v", status)
	}
	if problem := check.LeftoverFiles(p); problem != "" {
		return invariantIdle, problem
	}
	return invariantAccounting, cmp.Or(check.WrongFileAccounting(p), check.WrongLeadership(p))
}
