package scenario

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
)

// pastSamples is the number of points of each kind that are restored per member.
const pastSamples = 12

// PointInTime checks point-in-time recovery from each member's retained WAL and snapshots.
func PointInTime(r *Run) {
	if !r.begin(r.Setup.Node.RetainLog != (core.Retained{})) {
		return
	}
	rng := r.World.Stream("winding back")
	for _, s := range r.Present() {
		p := node.Ports{WALDisk: s.Host.Disk("wal").Durable(), SnapshotDisk: s.Host.Disk("snap").Durable()}
		last := s.Process.Member.Status().Applied
		for range pastSamples {
			if last == 0 || r.Failure != nil {
				break
			}
			checkStateAt(r, s, p, offline.RecoveryTarget{Index: 1 + rng.Below(last)})
			checkStateAt(r, s, p, offline.RecoveryTarget{Time: r.WallClockStart.Add(rng.Duration(0, r.World.Now()))})
			checkStateAt(r, s, p, offline.RecoveryTarget{Revision: 1 + int64(rng.Below(last))})
		}
	}
}

// checkStateAt rebuilds a member's state at a point, and compares it with the cluster's.
func checkStateAt(r *Run, s *cluster.Replica, p node.Ports, at offline.RecoveryTarget) {
	failf := func(format string, args ...any) {
		r.Failf("point-in-time recovery restores the earlier state", "%s, to %v: %s", s.Name, at, fmt.Sprintf(format, args...))
	}
	machine, err := offline.StateAt(core.Config{}, p, at)
	if err != nil {
		if reason := retentionReason(r, s, p.SnapshotDisk, at); reason != "" {
			failf("%v; but %s", err, reason)
		} else if !errors.Is(err, offline.ErrTargetNotCovered) {
			failf("%v", err)
		}
		return
	}
	r.Counts.PointInTimeRecoveries++
	if !skips.PointInTime.SkipIf(&r.Counts, r.WrongClocks && !at.Time.IsZero(),
		skips.WrongClock) {
		skips.PointInTime.Pass(&r.Counts)
	}
	index, _ := machine.Applied()
	switch hash, known := r.Checks.States.At(index); {
	case at.Index != 0 && index != at.Index:
		failf("the state is at entry %d", index)
	case at.Revision != 0 && machine.Revision() != at.Revision:
		failf("the state is at revision %d", machine.Revision())
	case at.Revision == 0 && known && hash != machine.StateHash():
		failf("the state after entry %d differs from the cluster's", index)
	case !at.Time.IsZero() && !r.WrongClocks: // otherwise any past state is acceptable
		if reason := timeMismatch(r, index, s.Process.Member.Status().Applied, at.Time); reason != "" {
			failf("the state is at entry %d, but %s", index, reason)
		}
	}
}

// timeMismatch explains why index is not the last entry at time t, or returns "". An entry in
// flight at t may count or not. last is the member's last entry.
func timeMismatch(r *Run, index, last uint64, t time.Time) string {
	return cmp.Or(entryTooLate(r, index, t), entryTooEarly(r, index, last, t))
}

func appliedAt(r *Run, index uint64) time.Time {
	return r.WallClockStart.Add(time.Duration(r.Checks.First[index-1].Time))
}

// entryTooLate returns a reason if an entry is not part of the state at t.
func entryTooLate(r *Run, index uint64, t time.Time) string {
	ms := r.Checks.UnixMs[index]
	if index > 0 && index < r.Checks.Next && appliedAt(r, index).After(t) &&
		(ms <= 0 || ms >= t.UnixMilli()) {
		return "that entry was proposed later"
	}
	return ""
}

// entryTooEarly returns a reason if an entry in (index, last] is part of the state at t.
func entryTooEarly(r *Run, index, last uint64, t time.Time) string {
	for i := index + 1; i <= last && appliedAt(r, i).Before(t); i++ {
		// This includes entries without a timestamp.
		if ms, hasRequests := r.Checks.UnixMs[i]; hasRequests && ms < t.UnixMilli() {
			return fmt.Sprintf("entry %d was applied before", i)
		}
	}
	return ""
}

// retentionReason explains why a member must be able to restore a point, or returns "".
func retentionReason(r *Run, s *cluster.Replica, d port.Disk, at offline.RecoveryTarget) string {
	retention := r.Setup.Node.RetainLog.For
	gap := at.Index <= s.Installed || s.FoundDamage || s.Host.Disk("snap").WasFilled()
	if retention == 0 || at.Index == 0 || skips.PointInTime.SkipIf(&r.Counts, gap, skips.RetentionGap) {
		return "" // no guarantee, or retention has a gap
	}
	snapshots, err := snapshot.List(d)
	if err != nil || len(snapshots) == 0 {
		return "it has no snapshot yet, so its WAL is complete"
	}
	applied := time.Duration(r.Checks.First[at.Index-1].Time)
	if age := r.World.Now() - applied; age+s.ClockSpread() < retention {
		return fmt.Sprintf("that entry was applied %v ago, and the retention is %v", age, retention)
	}
	return ""
}
