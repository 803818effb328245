package scenario

import (
	"bytes"
	"errors"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/integrity"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
)

// corruptMemory corrupts the state of a minority, which must detect that and exit. It reports
// whether the run is over: because members are now missing, or because it has failed.
func corruptMemory(r *Run) bool {
	rng := r.World.Stream("twists")
	healthy := shuffled(r.Voters(), rng)
	if r.Setup.Node.CompareInterval == time.Hour || len(healthy) < 3 ||
		slices.ContainsFunc(healthy, func(s *cluster.Replica) bool {
			return s.Process == nil
		}) || !r.begin(true) {
		return false
	}
	n := 1 + rng.Intn((len(healthy)-1)/2)
	corrupt, healthy := healthy[:n], healthy[n:]
	for _, s := range corrupt {
		r.Story.Highlight("%s is restarted without clients, to have its memory corrupted", s.Name)
		s.Closed = true
		s.Restart(false) // ends the clients' streams
	}
	// Only received entries are corrupted. A leader receives none, and a candidate may become
	// leader.
	mayLead := func(s *cluster.Replica) bool { return s.Process == nil || s.Process.Role != core.Follower }
	if !r.AwaitConvergence() ||
		!awaitStableLeader(r) || slices.ContainsFunc(corrupt, mayLead) {
		for _, s := range corrupt {
			s.Closed = false
		}
		return r.Failure != nil
	}
	for _, s := range corrupt {
		s.WrongFrom = r.Checks.Next
	}
	timeout := 3*r.Setup.Node.CompareInterval + 10*r.Setup.ElectionTimeout() + 10*time.Second
	detected := func() bool {
		return !slices.ContainsFunc(corrupt, func(s *cluster.Replica) bool { return !s.Absent })
	}
	writeAndAwaitDetection := func() bool {
		written := false
		r.Clients.Quiet = false
		audit(r, healthy[0], func() { written = true })
		r.Advance(r.World.Now()+client.ServeWithin, func() bool { return written })
		r.Clients.Quiet = true
		return r.Advance(r.World.Now()+timeout, detected)
	}
	// A client that frees space may delete the corrupt value before a hash check. The states are
	// then equal, and must be corrupted again.
	if !writeAndAwaitDetection() && r.Failure == nil && !hasAuditKey(healthy[0]) {
		writeAndAwaitDetection()
	}
	if !detected() && r.Failure == nil {
		r.Failf("corruption of a minority is named", "%v after the states of %d members were corrupted, one of them still runs", timeout, n)
	}
	r.Counts.MemoryCorruptions += uint64(n)
	Recover(r, "after the states of a minority were corrupted")
	r.destroyed = true
	return true
}

// hasAuditKey reports whether a member has the key that audits write.
func hasAuditKey(s *cluster.Replica) bool {
	v := s.Process.Member.AcquireView()
	defer v.Release()
	found, err := v.Range(&pb.RangeRequest{Key: []byte(client.AuditKey), KeysOnly: true})
	return err == nil && found.Len() > 0
}

// corruptReceived simulates faulty memory: it flips a bit in the audit values that a member
// receives.
func corruptReceived(p *cluster.Process, _ port.MemberID, payload []byte) []byte {
	if p.Replica.WrongFrom == 0 {
		return payload
	}
	i := bytes.Index(payload, []byte("audit "))
	if i < 0 || wire.MessageKind(payload) != "raft" {
		return payload
	}
	payload = bytes.Clone(payload) // other receivers may share the bytes
	payload[i] ^= 1
	return payload
}

// CorruptsMemoryOrLosesValue ends the run with memory corruption in a minority, or with the loss of
// all members but one.
func CorruptsMemoryOrLosesValue(r *Run) {
	if !corruptMemory(r) {
		loseAllButOne(r)
	}
}

// corruptMemoryExit keeps a member down once it has detected its corruption.
var corruptMemoryExit = cluster.AllowedExit{
	Exemption: skips.CorruptMemory.Name,
	Applies: func(s *cluster.Replica, err error, starting bool) bool {
		detected := !starting && errors.Is(err, integrity.ErrDiffers) && s.WrongFrom > 0
		s.Absent = s.Absent || detected
		return detected
	},
	Exited: func(*cluster.Replica) {},
}
