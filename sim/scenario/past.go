package scenario

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/snapshot"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/internal/verdict"
)

// pastSamples is how many points in time are looked at on each member.
const pastSamples = 12

// PastLeads holds what each member's disks hold of the past to the promise that the state can be wound back to any point of it.
func PastLeads(r *Run) {
	if !r.begin(r.Setup.Node.RetainLog != (node.Retained{})) {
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
			checkStateAt(r, s, p, offline.Moment{Index: 1 + rng.Below(last)})
			checkStateAt(r, s, p, offline.Moment{Time: cluster.CalendarBegins.Add(rng.Duration(0, r.World.Now()))})
			checkStateAt(r, s, p, offline.Moment{Revision: 1 + int64(rng.Below(last))})
		}
	}
}

// checkStateAt winds one member's state back.
func checkStateAt(r *Run, s *cluster.Seat, p node.Ports, at offline.Moment) {
	failf := func(format string, args ...any) {
		r.Failf("a state is wound back to what it was", "%s, to %v: %s", s.Name, at, fmt.Sprintf(format, args...))
	}
	machine, err := offline.StateAt(node.Config{}, p, at)
	if err != nil {
		if reason := retentionReason(r, s, p.SnapshotDisk, at); reason != "" {
			failf("%v; but %s", err, reason)
		} else if !errors.Is(err, offline.ErrNoMoment) {
			failf("%v", err)
		}
		return
	}
	r.Counts.WoundBack++
	if !verdict.PointInTime.SkipIf(&r.Counts, r.WrongClocks && !at.Time.IsZero(),
		verdict.WrongClock) {
		verdict.PointInTime.Pass(&r.Counts)
	}
	index, _ := machine.Applied()
	switch hash, known := r.Checks.States.At(index); {
	case at.Index != 0 && index != at.Index:
		failf("it is that of entry %d", index)
	case at.Revision != 0 && machine.Revision() != at.Revision:
		failf("it is that of revision %d", machine.Revision())
	case at.Revision == 0 && known && hash != machine.StateHash():
		failf("after entry %d it was another one", index)
	case !at.Time.IsZero() && !r.WrongClocks: // else any state that there was will do
		if reason := timeMismatch(r, index, s.Process.Member.Status().Applied, at.Time); reason != "" {
			failf("it is that of entry %d, but %s", index, reason)
		}
	}
}

// timeMismatch says why an entry is not the last one of a time; empty: it is. An entry that was under
// way then may count or not. last is the last entry that the member has.
func timeMismatch(r *Run, index, last uint64, t time.Time) string {
	return cmp.Or(entryTooLate(r, index, t), entryTooEarly(r, index, last, t))
}

func appliedAt(r *Run, index uint64) time.Time {
	return cluster.CalendarBegins.Add(time.Duration(r.Checks.First[index-1].Time))
}

// entryTooLate says so if an entry does not belong to the state of a time.
func entryTooLate(r *Run, index uint64, t time.Time) string {
	ms := r.Checks.UnixMs[index]
	if index > 0 && index < r.Checks.Next && appliedAt(r, index).After(t) &&
		(ms <= 0 || ms >= t.UnixMilli()) {
		return "that was proposed later"
	}
	return ""
}

// entryTooEarly says so if one of the entries after index, up to last, belongs to the state of a time.
func entryTooEarly(r *Run, index, last uint64, t time.Time) string {
	for i := index + 1; i <= last && appliedAt(r, i).Before(t); i++ {
		if ms, requests := r.Checks.UnixMs[i]; requests && ms < t.UnixMilli() { // also without a time
			return fmt.Sprintf("entry %d was applied before", i)
		}
	}
	return ""
}

// retentionReason says why a member's disks must lead back to an entry; empty: they need not.
func retentionReason(r *Run, s *cluster.Seat, d port.Disk, at offline.Moment) string {
	keep := r.Setup.Node.RetainLog.For
	gap := at.Index <= s.Installed || s.FoundDamage || s.Host.Disk("snap").WasFilled()
	if keep == 0 || at.Index == 0 || verdict.PointInTime.SkipIf(&r.Counts, gap, verdict.RetentionGap) {
		return "" // the past ends where the disk has lost it
	}
	snapshots, err := snapshot.List(d)
	if err != nil || len(snapshots) == 0 {
		return "it has no snapshot yet, and so all of the log"
	}
	applied := time.Duration(r.Checks.First[at.Index-1].Time)
	if age := r.World.Now() - applied; age+s.ClockSpread() < keep {
		return fmt.Sprintf("that was applied %v ago, and %v are kept", age, keep)
	}
	return ""
}
