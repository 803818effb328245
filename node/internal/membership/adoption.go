package membership

import (
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/identity"
	"github.com/detcd/detcd/node/internal/lineage"
	"github.com/detcd/detcd/node/internal/raftlog"
	"github.com/detcd/detcd/node/internal/wire"
	"github.com/detcd/detcd/node/port"
)

// Adoption lets a member that has bootstrapped, but has no data, join its peers' history.
//
// A bootstrap by the rules before data format 13 binds no peer, so the others may still begin a
// history without that member. Its log then has only the entries that add the initial members.
// Theirs begin with the same entries, so it discards nothing: it is admitted like an empty member,
// and records their history.
type Adoption struct {
	env     *core.Env
	ports   *Ports
	log     *raftlog.Log
	history *History
	adopted func()

	// ruledOut is set once the log has, or may be about to get, any other entry.
	ruledOut bool
	// led is the last other history whose leader has sent a heartbeat.
	led identity.HistoryID
	// requested is the history in which the member requests admission. Probes to any other omit the
	// disk id, as an admission that it cannot use would block the member id.
	requested identity.HistoryID
	writing   bool // the lineage is being written
	// votedIn is the last term in which a vote has arrived. It must not count in another history.
	votedIn uint64
}

// NewAdoption returns the component. It calls adopted when the member's history has changed.
func NewAdoption(
	env *core.Env, ports *Ports, log *raftlog.Log, history *History, adopted func(),
) *Adoption {
	return &Adoption{env: env, ports: ports, log: log, history: history, adopted: adopted}
}

func (a *Adoption) possible() bool {
	a.ruledOut = a.ruledOut || isLegacyBuild(a.env) || a.history.id != 0 ||
		a.log.LastTerm() != core.FirstTerm ||
		a.env.Raft().BasicStatus().RaftState == raft.StateLeader
	return !a.ruledOut
}

// Intercept sees each message before History.Accept, and reports whether it must be dropped. The
// log must not grow while the lineage is written.
func (a *Adoption) Intercept(from port.MemberID, message []byte, id identity.HistoryID) bool {
	switch {
	case a.writing || !a.possible():
	case id == 0 && isRaft(message, raftpb.MsgVoteResp):
		a.votedIn = a.env.Raft().BasicStatus().GetTerm()
	case id == 0:
		a.ruledOut = wire.Kind(message) == wire.KindChunk || isRaft(message, raftpb.MsgApp)
	case isRaft(message, raftpb.MsgHeartbeat):
		a.led = id
		probe := Probe{Life: a.env.Config().Life}
		if a.requested == id {
			probe.Disk = a.history.disk
		}
		a.ports.Network.Send(from, port.Urgent, probe.Encode())
	}
	return a.writing
}

var markAdoption = mark.Rare("a member that has only the initial entries joins another history")

// ReceiveProbeResp handles a response to a probe of Intercept, or a late one to Bootstrap's.
func (a *Adoption) ReceiveProbeResp(from port.MemberID, payload []byte) error {
	if a.led == 0 || a.writing || !a.possible() || a.env.Stopping() {
		return nil
	}
	resp, err := DecodeProbeResp(payload)
	if err != nil {
		return err
	}
	answer := resp.answer(from)
	g := answer.Genesis
	status := a.env.Raft().BasicStatus()
	switch {
	case status.RaftState == raft.StateCandidate && status.GetTerm() == a.votedIn:
	case resp.Life != a.env.Config().Life || g.History() != a.led:
	case !g.MayAdopt(a.env.ID(), int(a.log.LastIndex())):
	case answer.Verdict == identity.Admitted:
		markAdoption.Hit()
		a.env.Log(port.Info, "the peers have bootstrapped the cluster without this member, which "+
			"has no data: joining it", "told-by", from, "history", fmt.Sprintf("%x", uint64(a.led)))
		a.save(lineage.Record{Disk: a.history.disk, Genesis: g, Final: true})
	case a.history.disk != 0:
		a.requested = a.led
	case answer.Verdict == identity.Vacant:
		a.requested = a.led
		a.save(lineage.Record{Disk: NewDiskID(a.env.Config())})
	}
	return nil
}

func (a *Adoption) save(r lineage.Record) {
	a.writing = true
	a.log.SaveLineage(r, func() {
		a.writing = false
		a.history.Set(r)
		if r.Final {
			a.adopted()
		}
	})
}
