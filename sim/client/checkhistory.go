package client

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/linearizability/access"
	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/linearizability/locks"
	"github.com/detcd/detcd/linearizability/model"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/linearizability/requests"
	"github.com/detcd/detcd/linearizability/space"
	"github.com/detcd/detcd/linearizability/watches"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/setup"
)

// CheckHistory checks the whole operation history against the API's guarantees. visualize draws a
// history that porcupine has rejected.
func (cl *Clients) CheckHistory() (visualize func(io.Writer) error) {
	c := cl.Checks
	cl.Checking = true
	cl.Violated(requests.CheckWitnessWithMemberWrites(c.Log, cl.History, func(in *pb.InternalRaftRequest) bool {
		// The checks of leases and of the revision history judge each of these.
		judged := in.GetLeaseRevoke() != nil ||
			in.GetCompaction() != nil && isAutomaticRequest(&cl.Setup, in)
		return judged || skips.MemberRequest.If(&cl.Counts,
			isServiceRequest(in) || cl.Counts.Floods > 0 && IsFlood(in) || isAutomaticRequest(&cl.Setup, in))
	}))
	if cl.Failure == nil {
		cl.Violated(requests.CheckRevisions(cl.History))
	}
	committedLog := c.CommittedLog()
	for _, check := range []func() *observed.Violation{
		func() *observed.Violation {
			limits := cl.Admitter.Limits
			return requests.CheckValidation(c.Log, cl.History, requests.Limits{TxnOps: limits.MaxTxnOps, RequestBytes: limits.MaxRequestBytes})
		},
		func() *observed.Violation { return watches.Check(committedLog, cl.Watches) },
		func() *observed.Violation {
			return watches.CheckCaughtUp(committedLog, cl.Watches, committedLog.Revision())
		},
		func() *observed.Violation {
			return requests.CheckLatency(cl.FaultFree.waits, cl.FaultFree.FaultFreePeriod)
		},
		func() *observed.Violation {
			return watches.CheckLatency(committedLog, cl.Watches, cl.FaultFree.FaultFreePeriod)
		},
		func() *observed.Violation {
			bounds := cl.leaseBounds()
			bounds.OnExpiry = func(hadDeadline bool) {
				if !skips.LeaseDeadline.SkipIf(&cl.Counts, !hadDeadline, skips.ShortTenure) {
					skips.LeaseDeadline.Pass(&cl.Counts)
				}
			}
			return leases.Check(committedLog, cl.Leases, cl.leaseLists, bounds)
		},
		func() *observed.Violation { return locks.Check(committedLog, cl.Locks, cl.leaseBounds()) },
		func() *observed.Violation {
			return locks.CheckLatency(committedLog, cl.Locks, cl.FaultFree.FaultFreePeriod)
		},
		func() *observed.Violation { return cl.checkAccess(committedLog) },
		func() *observed.Violation {
			return requests.CheckAuthors(committedLog, cl.History, cl.observedAuthors(committedLog), func(index uint64) bool { return c.Signed[index-1] })
		},
		func() *observed.Violation { return space.CheckRetention(committedLog, cl.compactionBounds()) },
		func() *observed.Violation { return space.CheckReserve(committedLog, cl.History) },
		func() *observed.Violation {
			return locks.CheckElections(committedLog, cl.Elections, cl.Observed)
		},
		func() *observed.Violation { return locks.CheckObserversCaughtUp(committedLog, cl.Observed) },
		func() *observed.Violation { return replicas.CheckBackups(c.Log, cl.Backups) },
	} {
		if cl.Failure == nil {
			cl.Violated(check())
		}
	}
	// Run porcupine even after a violation, as its visualization helps.
	report, v := requests.CheckPorcupineWithLog(committedLog, cl.History)
	cl.Violated(v)
	if !report.Undecided {
		cl.Counts.PorcupineChecked = uint64(report.Responses)
	}
	for i := range cl.History {
		if cl.History[i].Outcome == observed.Succeeded {
			cl.Counts.PorcupineSkipped++
		}
	}
	cl.Counts.PorcupineSkipped -= cl.Counts.PorcupineChecked
	skips.Replay.Pass(&cl.Counts)
	skips.Porcupine.Add(&cl.Counts, cl.Counts.PorcupineChecked, cl.Counts.PorcupineSkipped,
		skips.BeyondPorcupine)
	skips.SearchLimit.If(&cl.Counts, report.Undecided)
	return report.Visualize
}

func (cl *Clients) checkAccess(
	committedLog *observed.CommittedLog,
) (v *observed.Violation) {
	if cl.Setup.Users {
		cl.Counts.Access, v = access.Check(access.Run{CommittedLog: committedLog, History: cl.History, Calls: cl.accesses, Watches: cl.Watches, TokenExpired: cl.tokenMayBeExpired})
	}
	return v
}

// leaseSlack is how long a leader that can commit may take to learn of a lease and apply its expiry
// or checkpoint: some ticks and a commit. With slow disks a commit takes several times the gap
// between two entries, as it waits for the write in flight and its own, on the leader and on a
// follower.
const leaseSlack = 6 * check.TenureGap

func (cl *Clients) leaseBounds() leases.Bounds {
	c, config := cl.Checks, &cl.Setup.Node
	return leases.Bounds{Drift: setup.MaxDrift, LeaderAppliedAt: func(index uint64) int64 { return c.Led[index] }, Tenures: c.Tenures, TimerStarts: c.Begun,
		MinTTL:             call.MinLeaseTTL(cl.Setup.Node.TickInterval, cl.Setup.Node.ElectionTicks),
		CheckpointInterval: int64(config.LeaseCheckpointInterval),
		PromotionExtension: int64(config.TickInterval) * int64(config.ElectionTicks),
		Slack:              leaseSlack, Now: cl.Now()}
}

// isServiceRequest reports whether a member may have proposed r for a lock or election call.
func isServiceRequest(r *pb.InternalRaftRequest) bool {
	switch {
	case r.GetTxn() != nil:
		return comparesQueueKey(r.GetTxn().GetCompare())
	case r.GetDeleteRange() != nil:
		return IsQueueKey(r.GetDeleteRange().GetKey())
	}
	return false
}

func comparesQueueKey(compares []*pb.Compare) bool {
	return len(compares) == 1 && IsQueueKey(compares[0].GetKey())
}

// IsQueueKey reports whether a key is in the lock's or the election's queue.
func IsQueueKey(key []byte) bool {
	return bytes.HasPrefix(key, LockName) || bytes.HasPrefix(key, ElectionName)
}

// FloodKey is the prefix of the keys that only a flood and its concurrent probes write.
var FloodKey = []byte("flood/")

// IsFlood reports whether a logged request belongs to a flood or its concurrent probes.
func IsFlood(r *pb.InternalRaftRequest) bool {
	return bytes.HasPrefix(r.GetPut().GetKey(), FloodKey) || r.Alarm != nil
}

// isAutomaticRequest reports whether r may be an auto-compaction, or a member's own change of a
// NOSPACE alarm. The oldest format versions do not record a request's origin.
func isAutomaticRequest(config *setup.Setup, r *pb.InternalRaftRequest) bool {
	compacts := config.Node.History != (core.History{}) && r.GetCompaction() != nil && !r.GetCompaction().GetPhysical()
	clearsAlarm := config.Node.AlarmQuota > 0 && r.GetAlarm().GetAction() == pb.AlarmRequest_DEACTIVATE && r.GetAlarm().GetAlarm() == pb.AlarmType_NOSPACE
	raisesAlarm := config.Faults["memory limit"] > 0 && config.Node.AlarmQuota > 0 && r.GetAlarm().GetMemberID() != 0 &&
		r.GetAlarm().GetAction() == pb.AlarmRequest_ACTIVATE && r.GetAlarm().GetAlarm() == pb.AlarmType_NOSPACE
	return (compacts || clearsAlarm || raisesAlarm) && model.CallerOf(r).User == ""
}

// compactionSlack is how long a leader that can commit may take for a due compaction. A failed
// proposal is retried after a tenth of the interval.
const compactionSlack = 2 * leaseSlack

func (cl *Clients) compactionBounds() space.Retention {
	c, config := cl.Checks, &cl.Setup.Node
	return space.Retention{Time: int64(config.History.Time), Interval: int64(cmp.Or(config.Limits.CompactionInterval, time.Hour)), Revisions: config.History.Revisions,
		CheckInterval: int64(config.Limits.CompactionCheck), Drift: setup.MaxDrift, Tenures: c.Tenures, Slack: compactionSlack}
}

// maxConflictAborts is how often a request may be aborted on a conflict. Each abort marks its
// keys as contested for four times as long as the attempt took, and no run has that many revisions.
const maxConflictAborts = 4

// countConflictAbort counts the aborts of a hot-key transaction, identified by the value that it
// puts.
func (cl *Clients) countConflictAbort(a observed.Applied) {
	ops := a.Request.GetTxn().GetSuccess()
	if len(ops) == 0 || !bytes.Equal(ops[0].GetRequestPut().GetKey(), RivalKey) {
		return
	}
	name := string(ops[0].GetRequestPut().GetValue())
	cl.conflictAborts[name]++
	if cl.conflictAborts[name] > maxConflictAborts {
		cl.Fail(&cluster.Failure{Invariant: "a hot key starves no request",
			Subject: observed.Subject{Entries: []uint64{a.Index}},
			Message: fmt.Sprintf("entry %d aborts a request that was already aborted %d times on a conflict", a.Index, maxConflictAborts)})
	}
}

// RivalKey is the key that each hot-key transaction puts.
var RivalKey = []byte("z/rival")
