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
	env   *core.Env
	ports *Ports
	log   *raftlog.Log
	// propose is core.Proposer.ProposeInTerm.
	propose func(request *pb.InternalRaftRequest, done func(core.Applied, error))

	// seen holds the members that have sent a message in this run, other than a probe or its
	// response. They had a log at that time. It is never iterated.
	seen map[port.MemberID]bool
	// entries holds the admission entry of each member that this leader admits. It is never
	// iterated.
	entries map[port.MemberID]*admissionEntry
}

// admissionEntry is an entry that a leader proposes in its own term, after it has received a probe.
// It is committed by a quorum without the uninitialized member, so every later leader has it.
type admissionEntry struct {
	life  uint64 // Probe.Life
	term  uint64
	index uint64 // 0 until the entry is applied
}

// NewAdmission returns the component that responds to uninitialized members.
func NewAdmission(env *core.Env, ports *Ports, log *raftlog.Log, p core.Proposer) *Admission {
	return &Admission{env: env, ports: ports, log: log, propose: p.ProposeInTerm}
}

// HeardFrom records that a member has a log.
func (a *Admission) HeardFrom(from port.MemberID) {
	if !a.seen[from] {
		if a.seen == nil {
			a.seen = make(map[port.MemberID]bool)
		}
		a.seen[from] = true
	}
}

// HasStarted reports whether a member is known to have participated in this cluster: it has sent a
// message in this run, has proposed a request, or has published its client URLs.
func (a *Admission) HasStarted(id port.MemberID) bool {
	if a.seen[id] || a.env.Machine().HasProposed(uint64(id)) {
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
	probe, err := decodeProbe(payload)
	if err != nil {
		return err
	}
	resp := ProbeResp{
		Life:         probe.Life,
		Known:        a.HasStarted(from),
		Bootstrapped: a.log.LastTerm() > core.FirstTerm,
		Term:         a.env.Raft().BasicStatus().GetTerm(),
	}
	switch {
	case resp.Known || a.env.Stopping() || a.env.Machine().Removed(uint64(from)):
		// Not admitted. A removed member learns of its removal from the transport.
	case a.isOnlyOtherVoter(from):
		resp.AdmittedAt = a.log.LastIndex() + 1
	case a.env.Role() == core.Leader:
		index := a.admit(from, probe.Life)
		if index != 0 {
			resp.AdmittedAt = index
			resp.Term = a.env.Term()
		}
	}
	a.ports.Network.Send(from, port.Urgent, resp.Encode())
	return nil
}

var markAdmittedByPair = mark.Rare("the one other voter of a cluster of two lets a newborn in")

// isOnlyOtherVoter reports whether this member and the uninitialized one are the only voters. No
// admission entry can be committed then, but none is needed: every quorum included this member, so
// it has all that the other may have lost. This holds unless a membership change is committed but
// not applied here. Such a change needed both voters too, so it would be in this member's log.
//
// In a larger cluster the initialized members form a quorum once they are all up, because
// statemachine.Machine adds no voter while another has not started.
func (a *Admission) isOnlyOtherVoter(id port.MemberID) bool {
	voters := a.env.ConfState().GetVoters()
	if len(voters) != 2 || !slices.Contains(voters, uint64(id)) ||
		!slices.Contains(voters, uint64(a.env.ID())) {
		return false
	}
	applied, _ := a.env.Machine().Applied()
	if a.log.ConfChanges(applied, math.MaxUint64) > 0 {
		return false
	}
	markAdmittedByPair.Hit()
	return true
}

var (
	markAdmissionFailed = mark.Rare(
		"a leader can't vouch for a newborn, since its term ends meanwhile")
	markAdmissionRepeated = mark.Rare(
		"a newborn asks again that was started anew, or of a new term's leader")
)

// admit returns the index of a member's admission entry, and proposes the entry if necessary. It
// returns 0 until the entry is applied, at which point the member is notified. The member does not
// participate before that, so it is not part of the quorum that commits the entry.
func (a *Admission) admit(id port.MemberID, life uint64) uint64 {
	entry := a.entries[id]
	if entry != nil && entry.life == life && entry.term == a.env.Term() {
		return entry.index
	}
	markAdmissionRepeated.HitIf(entry != nil)
	entry = &admissionEntry{life: life, term: a.env.Term()}
	if a.entries == nil {
		a.entries = make(map[port.MemberID]*admissionEntry)
	}
	a.entries[id] = entry
	a.env.Log(port.Info, "admitting an initial member that has an empty data directory and is not "+
		"known to have participated", "member", id)
	// An empty checkpoint changes nothing. It only yields an entry of this term, and a callback.
	noop := &pb.InternalRaftRequest{LeaseCheckpoint: &pb.LeaseCheckpointRequest{}}
	a.propose(noop, func(applied core.Applied, _ error) {
		switch {
		case a.entries[id] != entry:
		case applied.Index == 0 || a.env.Role() != core.Leader || a.env.Term() != entry.term:
			markAdmissionFailed.Hit()
			delete(a.entries, id) // the member probes again
		case !a.HasStarted(id):
			entry.index = applied.Index
			resp := ProbeResp{
				Life:         life,
				Bootstrapped: true,
				Term:         entry.term,
				AdmittedAt:   entry.index,
			}
			a.ports.Network.Send(id, port.Urgent, resp.Encode())
		}
	})
	return 0
}
