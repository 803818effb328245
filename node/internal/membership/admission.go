package membership

import (
	"math"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/raftlog"
	"github.com/detcd/detcd/node/port"
)

// Admission responds to the probes of uninitialized members. It tracks which members have
// participated in the cluster, and admits those that have not.
type Admission struct {
	env    *core.Env
	ports  *Ports
	writer *raftlog.Log
	// propose is core.Proposer.ProposeInTerm.
	propose func(request *pb.InternalRaftRequest, done func(core.Applied, error))

	// heard holds the members that have sent a message in this run, other than a probe or its
	// response. They had a log at that time. It is never iterated.
	heard map[port.MemberID]bool
	// vouching holds the admission entry of each member that this leader admits. It is never
	// iterated.
	vouching map[port.MemberID]*voucher
}

// voucher is an entry that a leader proposes in its own term, after it has received a probe. It is
// committed by a quorum without the uninitialized member, so every later leader has it.
type voucher struct {
	life  uint64 // Probe.Life
	term  uint64
	index uint64 // 0 until the entry is applied
}

// NewAdmission returns the component that responds to uninitialized members.
func NewAdmission(c *core.Env, ports *Ports, w *raftlog.Log, p core.Proposer) *Admission {
	return &Admission{env: c, ports: ports, writer: w, propose: p.ProposeInTerm}
}

// HeardFrom records that a member has a log.
func (a *Admission) HeardFrom(from port.MemberID) {
	if !a.heard[from] {
		if a.heard == nil {
			a.heard = make(map[port.MemberID]bool)
		}
		a.heard[from] = true
	}
}

// HasStarted reports whether a member is known to have participated in this cluster: it has sent a
// message in this run, has proposed a request, or has published its client URLs.
func (a *Admission) HasStarted(id port.MemberID) bool {
	if a.heard[id] || a.env.Machine().HasProposed(uint64(id)) {
		return true
	}
	for _, p := range a.env.Machine().Members() {
		if p.ID == uint64(id) {
			return len(p.ClientURLs) > 0
		}
	}
	return false
}

// ReceiveProbe responds to the probe of an uninitialized member.
func (a *Admission) ReceiveProbe(from port.MemberID, payload []byte) error {
	q, err := decodeNewbornQuestion(payload)
	if err != nil {
		return err
	}
	reply := ProbeResp{
		Life:         q.Life,
		knows:        a.HasStarted(from),
		Bootstrapped: a.writer.LastTerm() > core.FirstTerm,
		Term:         a.env.Raft().BasicStatus().GetTerm(),
	}
	switch {
	case reply.knows || a.env.Stopping() || a.env.Machine().Removed(uint64(from)):
		// Not admitted. A removed member learns of its removal from the transport.
	case a.paired(from):
		reply.AdmittedAt = a.writer.LastIndex() + 1
	case a.env.Role() == core.Leader:
		index := a.vouch(from, q.Life)
		if index != 0 {
			reply.AdmittedAt = index
			reply.Term = a.env.Term()
		}
	}
	a.ports.Network.Send(from, port.Urgent, reply.Encode())
	return nil
}

var markPaired = mark.Rare("the one other voter of a cluster of two lets a newborn in")

// paired reports whether this member and the uninitialized one are the only voters. No admission
// entry can be committed then, but none is needed: every quorum included this member, so it has
// all that the other may have lost. This holds unless a membership change is committed but not
// applied here. Such a change needed both voters too, so it would be in this member's log.
//
// In a larger cluster the initialized members form a quorum once they are all up, because
// statemachine.Machine adds no voter while another has not started.
func (a *Admission) paired(newborn port.MemberID) bool {
	voters := a.env.ConfState().GetVoters()
	if len(voters) != 2 || !slices.Contains(voters, uint64(newborn)) ||
		!slices.Contains(voters, uint64(a.env.ID())) {
		return false
	}
	applied, _ := a.env.Machine().Applied()
	if a.writer.ConfChanges(applied, math.MaxUint64) > 0 {
		return false
	}
	markPaired.Hit()
	return true
}

var (
	markVouchFailed = mark.Rare("a leader can't vouch for a newborn, since its term ends meanwhile")
	markVouchAgain  = mark.Rare(
		"a newborn asks again that was started anew, or of a new term's leader")
)

// vouch returns the index of a member's admission entry, and proposes the entry if necessary. It
// returns 0 until the entry is applied, at which point the member is notified. The member does not
// participate before that, so it is not part of the quorum that commits the entry.
func (a *Admission) vouch(id port.MemberID, life uint64) uint64 {
	v := a.vouching[id]
	if v != nil && v.life == life && v.term == a.env.Term() {
		return v.index
	}
	markVouchAgain.HitIf(v != nil)
	v = &voucher{life: life, term: a.env.Term()}
	if a.vouching == nil {
		a.vouching = make(map[port.MemberID]*voucher)
	}
	a.vouching[id] = v
	a.env.Log(port.Info, "admitting an initial member that has an empty data directory and is not "+
		"known to have participated", "member", id)
	// An empty checkpoint changes nothing. It only yields an entry of this term, and a callback.
	noop := &pb.InternalRaftRequest{LeaseCheckpoint: &pb.LeaseCheckpointRequest{}}
	a.propose(noop, func(applied core.Applied, _ error) {
		switch {
		case a.vouching[id] != v:
		case applied.Index == 0 || a.env.Role() != core.Leader || a.env.Term() != v.term:
			markVouchFailed.Hit()
			delete(a.vouching, id) // the member probes again
		case !a.HasStarted(id):
			v.index = applied.Index
			reply := ProbeResp{Life: life, Bootstrapped: true, Term: v.term, AdmittedAt: v.index}
			a.ports.Network.Send(id, port.Urgent, reply.Encode())
		}
	})
	return 0
}
