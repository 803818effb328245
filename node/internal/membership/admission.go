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

// Admission is what this member knows of others' pasts, for newborns who ask.
type Admission struct {
	env    *core.Env
	ports  *Ports
	writer *raftlog.Log
	// propose is proposals.ProposeInTerm: an entry of the present term, or none.
	propose func(request *pb.InternalRaftRequest, done func(core.Applied, error))
	// heard are the members that have sent anything but questions of newborns in this run: they had a log then. Looked up, never ranged over.
	heard map[port.MemberID]bool
	// vouching are the newborns that this leader vouches for. Looked up, never ranged over.
	vouching map[port.MemberID]*voucher
}

// NewAdmission returns the component that answers uninitialized members.
func NewAdmission(c *core.Env, ports *Ports, w *raftlog.Log, p core.Proposer) *Admission {
	return &Admission{env: c, ports: ports, writer: w, propose: p.ProposeInTerm}
}

// voucher is an entry of a leader's own term that it has proposed after a newborn had asked. Once that is committed, a majority that the
// newborn is not part of has it, and whoever is elected from now on.
type voucher struct {
	life, term uint64
	index      uint64 // of the entry, once it is applied; 0: not yet
}

// HeardFrom remembers that a member has a log.
func (a *Admission) HeardFrom(from port.MemberID) {
	if !a.heard[from] {
		if a.heard == nil {
			a.heard = make(map[port.MemberID]bool)
		}
		a.heard[from] = true
	}
}

// HasStarted says whether a member has taken part in this cluster before, as far as this one can tell: it was heard of in this run, or has made
// requests, or has published where clients find it.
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

// ReceiveProbe answers a member whose disk is empty.
func (a *Admission) ReceiveProbe(from port.MemberID, payload []byte) error {
	q, err := decodeNewbornQuestion(payload)
	if err != nil {
		return err
	}
	reply := ProbeResp{Life: q.Life, knows: a.HasStarted(from), Bootstrapped: a.writer.LastTerm() > core.FirstTerm, Term: a.env.Raft().BasicStatus().GetTerm()}
	switch {
	case reply.knows || a.env.Stopping() || a.env.Machine().Removed(uint64(from)): // one that was removed is told so by the network
	case a.paired(from):
		reply.AdmittedAt = a.writer.LastIndex() + 1
	case a.env.Role() == core.Leader:
		if v := a.vouch(from, q.Life); v != 0 {
			reply.AdmittedAt, reply.Term = v, a.env.Term()
		}
	}
	a.ports.Network.Send(from, port.Urgent, reply.Encode())
	return nil
}

var markPaired = mark.Rare("the one other voter of a cluster of two lets a newborn in")

// paired says whether this member and the newborn are all that vote. Then no entry can be committed without the newborn, so no leader could vouch for it. Nor is there a
// need: whatever the newborn may have forgotten took both of them, and this member remembers it. That is so as long as no change of the members was committed
// that this member has not applied. It would be in this member's log, as it took both of them, too.
//
// In larger clusters those who have a log are a majority, once all of them are there: no voter is added while another one has yet to begin (statemachine.Machine).
func (a *Admission) paired(newborn port.MemberID) bool {
	voters := a.env.ConfState().GetVoters()
	if len(voters) != 2 || !slices.Contains(voters, uint64(newborn)) || !slices.Contains(voters, uint64(a.env.ID())) {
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
	markVouchAgain  = mark.Rare("a newborn asks again that was started anew, or of a new term's leader")
)

// vouch returns the index of the entry by which this leader vouches for a newborn; 0: it is not committed yet, and the newborn is told when it
// is. The newborn takes part in nothing before it is told, so the majority that the entry is on does without it.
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
	// The request changes nothing; it is there to be an entry of this term, of which it is known when it is applied.
	a.propose(&pb.InternalRaftRequest{LeaseCheckpoint: &pb.LeaseCheckpointRequest{}}, func(applied core.Applied, _ error) {
		switch {
		case a.vouching[id] != v:
		case applied.Index == 0 || a.env.Role() != core.Leader || a.env.Term() != v.term:
			markVouchFailed.Hit()
			delete(a.vouching, id) // it asks again
		case !a.HasStarted(id):
			v.index = applied.Index
			a.ports.Network.Send(id, port.Urgent, ProbeResp{Life: life, Bootstrapped: true, Term: v.term, AdmittedAt: v.index}.Encode())
		}
	})
	return 0
}
