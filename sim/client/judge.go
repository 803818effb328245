package client

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/access"
	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/linearizability/locks"
	"github.com/detcd/detcd/linearizability/model"
	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/linearizability/requests"
	"github.com/detcd/detcd/linearizability/space"
	"github.com/detcd/detcd/linearizability/watches"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/internal/verdict"
	"github.com/detcd/detcd/sim/setup"
)

// porcupineTimeout is never reached. A step limit ends the search, identically on every machine.
const porcupineTimeout = 24 * time.Hour

// Judge checks the whole operation history against the API's guarantees. visualize draws a history
// that porcupine has rejected.
func (r *Clients) Judge() (visualize func(io.Writer) error) {
	c := r.Checks
	r.Judging = true
	r.Violated(requests.CheckWitnessServing(c.Log, r.History, func(in *pb.InternalRaftRequest) bool {
		return verdict.MemberRequest.If(&r.Counts,
			isServiceRequest(in) || r.Counts.Floods > 0 && IsFlood(in) || isAutomaticRequest(&r.Setup, in))
	}))
	if r.Failure == nil {
		r.Violated(requests.CheckRevisions(r.History))
	}
	truth := c.Truth()
	for _, check := range []func() *linearizability.Violation{
		func() *linearizability.Violation {
			limits := r.Gate.Limits
			return requests.CheckShapes(c.Log, r.History, requests.Limits{TxnOps: limits.MaxTxnOps, RequestBytes: limits.MaxRequestBytes})
		},
		func() *linearizability.Violation { return watches.Check(truth, r.Watches) },
		func() *linearizability.Violation {
			return watches.CheckCaughtUp(truth, r.Watches, truth.Revision())
		},
		func() *linearizability.Violation { return requests.CheckPrompt(r.Calm.waits, r.Calm.Calm) },
		func() *linearizability.Violation { return watches.CheckPrompt(truth, r.Watches, r.Calm.Calm) },
		func() *linearizability.Violation {
			bounds := r.leaseBounds()
			bounds.Expired = func(hadDeadline bool) {
				if !verdict.LeaseDeadline.SkipIf(&r.Counts, !hadDeadline, verdict.ShortTenure) {
					verdict.LeaseDeadline.Pass(&r.Counts)
				}
			}
			return leases.Check(truth, r.Leases, r.leaseLists, bounds)
		},
		func() *linearizability.Violation { return locks.Check(truth, r.Locks, r.leaseBounds()) },
		func() *linearizability.Violation { return locks.CheckPrompt(truth, r.Locks, r.Calm.Calm) },
		func() *linearizability.Violation { return r.checkAccess(truth) },
		func() *linearizability.Violation {
			return requests.CheckAuthors(truth, r.History, r.observedAuthors(truth), func(index uint64) bool { return c.Signed[index-1] })
		},
		func() *linearizability.Violation { return space.CheckHistory(truth, r.compactionBounds()) },
		func() *linearizability.Violation { return space.CheckReserve(truth, r.History) },
		func() *linearizability.Violation {
			return locks.CheckElections(truth, r.Elections, r.Observed)
		},
		func() *linearizability.Violation { return locks.CheckObserversCaughtUp(truth, r.Observed) },
		func() *linearizability.Violation { return replicas.CheckBackups(c.Log, r.Backups) },
	} {
		if r.Failure == nil {
			r.Violated(check())
		}
	}
	// Run porcupine even after a violation, as its visualization helps.
	ops := requests.Settle(truth.Effective(), requests.WithServed(truth, r.History))
	ops = slices.DeleteFunc(ops, func(o linearizability.Operation) bool { return isFloodPut(o.Request) })
	report, v := requests.CheckPorcupine(ops, func(i int) string {
		if i < len(r.Groups) {
			return r.Groups[i]
		}
		return memberRequestGroup(ops[i].Request)
	}, porcupineTimeout)
	r.Violated(v)
	r.Counts.Judged = uint64(report.Judged)
	r.Counts.Undecided = uint64(report.Undecided)
	for i := range r.History {
		if r.History[i].Outcome == linearizability.Answered {
			r.Counts.PorcupineSkipped++
		}
	}
	r.Counts.PorcupineChecked = uint64(report.Responses)
	r.Counts.PorcupineSkipped -= r.Counts.PorcupineChecked
	verdict.Replay.Pass(&r.Counts)
	verdict.Porcupine.Add(&r.Counts, r.Counts.PorcupineChecked, r.Counts.PorcupineSkipped,
		verdict.BeyondPorcupine)
	return report.Picture
}

func (r *Clients) checkAccess(truth *linearizability.Truth) (v *linearizability.Violation) {
	if r.Setup.Users {
		r.Counts.Access, v = access.Check(access.Run{Truth: truth, History: r.History, Calls: r.accesses, Watches: r.Watches, RanOut: r.tokenMayBeExpired})
	}
	return v
}

// leaseSlack is how long a leader that can commit may take to learn of a lease and apply its expiry
// or checkpoint: some ticks and a commit. With slow disks a commit takes several times the gap
// between two entries, as it waits for the write in flight and its own, on the leader and on a
// follower.
const leaseSlack = 6 * check.TenureGap

func (r *Clients) leaseBounds() leases.Bounds {
	c, n := r.Checks, &r.Setup.Node
	return leases.Bounds{Drift: setup.DriftMost, Led: func(index uint64) int64 { return c.Led[index] }, Tenures: c.Tenures, Begun: c.Begun, LeastTTL: r.Gate.Limits.MinLeaseTTL, Checkpoint: int64(n.LeaseCheckpointInterval),
		Promotion: int64(n.TickInterval) * int64(n.ElectionTicks), Slack: leaseSlack, Now: r.Now()}
}

// isServiceRequest reports whether a member may have proposed r for a lock or election call, or a
// lease expiry.
func isServiceRequest(r *pb.InternalRaftRequest) bool {
	switch {
	case r.GetLeaseRevoke() != nil: // leases expire
		return true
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

// memberRequestGroup returns the key group of a request that a member proposed.
func memberRequestGroup(m proto.Message) string {
	key := []byte(nil)
	switch r := m.(type) {
	case *pb.TxnRequest:
		if len(r.GetCompare()) == 0 {
			return "" // not a member's request: the run has already failed
		}
		key = r.GetCompare()[0].GetKey()
	case *pb.DeleteRangeRequest:
		key = r.GetKey()
	default:
		return "" // a lease expiry
	}
	if bytes.HasPrefix(key, LockName) {
		return LockGroup
	}
	return electionGroup
}

// FloodKey is the prefix of the keys that only a flood and its concurrent probes write.
var FloodKey = []byte("flood/")

// IsFlood reports whether a logged request belongs to a flood or its concurrent probes.
func IsFlood(r *pb.InternalRaftRequest) bool {
	return bytes.HasPrefix(r.GetPut().GetKey(), FloodKey) || r.Alarm != nil
}

// isFloodPut is IsFlood for a request in the history.
func isFloodPut(m proto.Message) bool {
	put, ok := m.(*pb.PutRequest)
	return ok && bytes.HasPrefix(put.GetKey(), FloodKey)
}

// isAutomaticRequest reports whether r may be an auto-compaction, or a member's own change of a
// NOSPACE alarm. The oldest format versions do not record a request's origin.
func isAutomaticRequest(c *setup.Setup, r *pb.InternalRaftRequest) bool {
	compacts := c.Node.History != (node.History{}) && r.GetCompaction() != nil && !r.GetCompaction().GetPhysical()
	clearsAlarm := c.Node.AlarmQuota > 0 && r.GetAlarm().GetAction() == pb.AlarmRequest_DEACTIVATE && r.GetAlarm().GetAlarm() == pb.AlarmType_NOSPACE
	raisesAlarm := c.Faults["memory limit"] > 0 && c.Node.AlarmQuota > 0 && r.GetAlarm().GetMemberID() != 0 &&
		r.GetAlarm().GetAction() == pb.AlarmRequest_ACTIVATE && r.GetAlarm().GetAlarm() == pb.AlarmType_NOSPACE
	return (compacts || clearsAlarm || raisesAlarm) && model.CallerOf(r).User == ""
}

// compactionSlack is how long a leader that can commit may take for a due compaction. A failed
// proposal is retried after a tenth of the interval.
const compactionSlack = 2 * leaseSlack

func (r *Clients) compactionBounds() space.History {
	c, n := r.Checks, &r.Setup.Node
	return space.History{Time: int64(n.History.Time), Interval: int64(cmp.Or(n.Limits.CompactionInterval, time.Hour)), Revisions: n.History.Revisions,
		Check: int64(n.Limits.CompactionCheck), Drift: setup.DriftMost, Tenures: c.Tenures, Slack: compactionSlack}
}

// maxConflictAborts is how often a request may be aborted on a conflict. Each abort marks its
// keys as contested for four times as long as the attempt took, and no run has that many revisions.
const maxConflictAborts = 4

// countConflictAbort counts the aborts of a hot-key transaction, identified by the value that it
// puts.
func (r *Clients) countConflictAbort(a linearizability.Applied) {
	ops := a.Request.GetTxn().GetSuccess()
	if len(ops) == 0 || !bytes.Equal(ops[0].GetRequestPut().GetKey(), RivalKey) {
		return
	}
	name := string(ops[0].GetRequestPut().GetValue())
	r.conflictAborts[name]++
	if r.conflictAborts[name] > maxConflictAborts {
		r.Fail(&cluster.Failure{Promise: "a hot key starves no request",
			Subject: linearizability.Subject{Entries: []uint64{a.Index}},
			Story:   fmt.Sprintf("entry %d aborts a request that was already aborted %d times on a conflict", a.Index, maxConflictAborts)})
	}
}

// RivalKey is the key that each hot-key transaction puts.
var RivalKey = []byte("z/rival")
