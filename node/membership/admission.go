package membership

import (
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/identity"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/raftlog"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Admission responds to the probes of uninitialized members. At the leader it gives each vacant
// member id to the first disk that requests it, and makes a pending voter count once it has caught
// up. Both are membership changes, so the state machine decides.
type Admission struct {
	core.NopTask
	env      *core.Env
	ports    *Ports
	log      *raftlog.Log
	history  *History
	proposer core.Proposer

	// changing holds the members for which a change is in flight. It is never iterated.
	changing map[port.MemberID]bool

	// seen and entries serve the rules before data format 13, and are never iterated. seen holds
	// the members that have sent a message in this run, other than a probe or its response.
	seen    map[port.MemberID]bool
	entries map[port.MemberID]*admissionEntry
}

// NewAdmission returns the component that responds to uninitialized members.
func NewAdmission(
	env *core.Env, ports *Ports, log *raftlog.Log, history *History, p core.Proposer,
) *Admission {
	return &Admission{
		env:      env,
		ports:    ports,
		log:      log,
		history:  history,
		proposer: p,
		changing: make(map[port.MemberID]bool),
		seen:     make(map[port.MemberID]bool),
	}
}

// HeardFrom records that a member has a log.
func (a *Admission) HeardFrom(from port.MemberID) {
	if !a.seen[from] {
		a.seen[from] = true
	}
}

// HasStarted reports whether a member is known to have a disk that can vote.
func (a *Admission) HasStarted(id port.MemberID) bool {
	m, _ := a.env.Machine().Member(uint64(id))
	return m.Disk != 0 || len(m.ClientURLs) > 0 || a.seen[id] ||
		a.env.Machine().HasProposed(uint64(id))
}

// ReceiveProbe responds to the probe of an uninitialized member.
func (a *Admission) ReceiveProbe(from port.MemberID, payload []byte) error {
	probe, err := DecodeProbe(payload)
	if err != nil {
		return err
	}
	verdict := a.respond(from, probe)
	compatible := probe.Base == 0 || probe.Base == a.base()
	if verdict == identity.Vacant && compatible {
		admit := logentry.MemberInfo{ID: uint64(from), Disk: uint64(probe.Disk)}
		respond := func() { a.respond(from, probe) }
		a.change(logentry.Admit, admit, "admitted a new member", respond)
	}
	return nil
}

// base returns the backup with which this history began, or 0.
func (a *Admission) base() identity.Base {
	if a.history.id != 0 {
		return a.history.genesis.Base
	}
	return identity.Base(core.EraStart(a.env.Term()))
}

func (a *Admission) respond(to port.MemberID, probe Probe) identity.Verdict {
	member, _ := a.env.Machine().Member(uint64(to))
	verdict := identity.DecideAdmission(member, a.env.Machine().HasProposed(uint64(to)), probe.Disk)
	if verdict == identity.Unrecorded && a.history.id != 0 {
		verdict = identity.Unknown // the entry that records its disk is about to be applied
	}
	resp := ProbeResp{
		RunID:        probe.RunID,
		Known:        verdict == identity.Taken,
		Bootstrapped: a.history.id != 0 || a.log.LastTerm() > core.FirstTerm,
		Term:         a.env.Raft().BasicStatus().GetTerm(),
	}
	if verdict == identity.Unrecorded {
		a.admitUnrecorded(to, &resp)
	}
	resp.Lineage = Lineage{
		Initialized: true,
		Verdict:     verdict,
		Base:        a.base(),
		Genesis:     a.history.genesis,
	}
	a.ports.Network.Send(to, port.Urgent, resp.Encode())
	return verdict
}

// Tick lets the leader activate the pending voters that have caught up.
func (a *Admission) Tick(port.Instant) {
	if !a.env.IsLeader() || len(a.env.ConfState().GetLearners()) == 0 {
		return
	}
	for _, m := range a.env.Machine().Members() {
		id := port.MemberID(m.ID)
		if m.Pending && !m.Vacant && a.ports.Network.ConnectedFor(id) > 0 && hasCaughtUp(a.env, id) {
			a.change(logentry.Activate, logentry.MemberInfo{ID: m.ID},
				"a new voter has caught up, and now counts towards the quorum", func() {})
		}
	}
}

var markAdmissionRefused = mark.Rare("the admission or activation of a member fails")

// change lets the leader propose a change, unless one for that member is in flight. A failed one is
// retried at the next probe or tick.
func (a *Admission) change(
	kind logentry.MemberChangeKind, m logentry.MemberInfo, message string, applied func(),
) {
	id := port.MemberID(m.ID)
	if a.changing[id] || !a.env.IsLeader() || !a.env.AppliedOwnTerm() || a.env.Stopping() {
		return
	}
	a.changing[id] = true
	change := &logentry.MemberChange{Kind: kind, Member: m, By: statemachine.MemberCaller}
	a.proposer.ProposeChange(change, nil, func(_ core.Applied, err error) {
		delete(a.changing, id)
		markAdmissionRefused.HitIf(err != nil)
		if err == nil && a.env.Err() == nil {
			a.env.Log(port.Info, message, "member", id)
			applied()
		}
	})
}
