package playground

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/linearizability/requests"
	"github.com/detcd/detcd/linearizability/watches"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/playground/recording"
)

// historyChecker checks responses and watches against the log during a run. The per-event
// invariants (equal states, one leader per term, durability) apply as in any run. The timing of its
// checks does not affect the run.
type historyChecker struct {
	recording.Verdict
	// unchecked counts the responses since the last check.
	unchecked int
	// firstOp and firstWatch skip the records from before the last restore.
	firstOp, firstWatch int
	explanation         string

	// All maps are looked up, never ranged.
	lockKeys   map[string]bool                  // keys of locks and elections
	backupLogs map[string][]observed.Applied    // by backup: the log when it was taken
	restored   map[*pb.InternalRaftRequest]bool // requests contained in restored backups
}

func newHistoryChecker() historyChecker {
	return historyChecker{lockKeys: map[string]bool{}, backupLogs: map[string][]observed.Applied{},
		restored: map[*pb.InternalRaftRequest]bool{}}
}

// The history is checked again once unchecked exceeds 1/recheckDivisor of the log's length, as each
// check takes linear time.
const recheckDivisor = 200

func (s *Session) verdict() recording.Verdict {
	h := &s.checker
	if h.unchecked > len(s.run.Checks.Log)/recheckDivisor {
		s.checkHistory()
	}
	if h.unchecked == 0 {
		h.Checked = recording.TimeOf(s.Now())
	}
	if f := s.run.Failure; f != nil && h.Violation == nil {
		h.recordViolation(recording.TimeOf(f.At), f.Invariant, f.Message)
		if f.Invariant == "equal replicas" && len(f.Members) > 0 {
			h.Violation.Diverged = s.run.NameOf(port.MemberID(f.Members[0]))
		}
	}
	return h.Verdict
}

func (s *Session) checkHistory() {
	r, h := s.run, &s.checker
	h.unchecked = 0
	if h.Violation != nil || r.Failure != nil {
		return
	}
	c, history := r.Checks, r.Clients.History[h.firstOp:]
	v := requests.CheckWitnessWithMemberWrites(c.Log, history, func(in *pb.InternalRaftRequest) bool {
		return h.restored[in] || client.IsFlood(in) || in.GetLeaseRevoke() != nil || h.isLockRequest(in)
	})
	if v == nil {
		committedLog := c.CommittedLog()
		v = watches.Check(committedLog, r.Clients.Watches[h.firstWatch:])
	}
	if v != nil {
		h.recordViolation(violationTime(v, history, s.Now()), v.Invariant, r.Named(v.Message))
	}
}

// isLockRequest reports whether a member may have issued in for a client's lock or election.
func (h *historyChecker) isLockRequest(in *pb.InternalRaftRequest) bool {
	if compares := in.GetTxn().GetCompare(); len(compares) == 1 {
		return h.lockKeys[string(compares[0].GetKey())]
	}
	return h.lockKeys[string(in.GetDeleteRange().GetKey())]
}

// violationTime returns the time of the last response involved in a violation.
func violationTime(v *observed.Violation, history observed.History, now time.Duration) recording.Time {
	var last uint64
	for _, op := range v.Ops {
		last = max(last, history[op].Return)
	}
	if last == 0 || last > uint64(now) {
		return recording.TimeOf(now)
	}
	return recording.TimeOf(time.Duration(last))
}

func (h *historyChecker) recordViolation(at recording.Time, invariant, description string) {
	if h.Violation == nil {
		h.Violation = &recording.Violation{At: at, Invariant: invariant, Message: description, Exemption: h.explanation}
	}
}
