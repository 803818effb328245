package core

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/mvcc"
	"github.com/detcd/detcd/statemachine/store"
)

// Machine and Raft wrap the state machine and Raft for the layers that only read them. The wrapped
// values are unexported, so the compiler prevents changes. The few components that apply entries or
// step Raft get a writable handle as an argument (node/wiring.go).
//
// The wrappers are inlined, and do not allocate.

// Machine is the replicated state as of the last applied entry. Use it only on the event loop; any
// goroutine may read the view from Published. Each method forwards to statemachine.Machine. Add
// only methods that change nothing.
type Machine struct{ machine *statemachine.Machine }

// MachineOf returns a read-only wrapper of a state machine.
func MachineOf(m *statemachine.Machine) Machine { return Machine{m} }

// The applied position and cluster-wide state. BackupProgress is the state of continuous backup,
// and Following that of a shadow.

func (m Machine) Applied() (index, term uint64)               { return m.machine.Applied() }
func (m Machine) Revision() int64                             { return m.machine.Revision() }
func (m Machine) StateHash() uint64                           { return m.machine.StateHash() }
func (m Machine) Published() *statemachine.View               { return m.machine.Published() }
func (m Machine) Format() format.Version                      { return m.machine.Format() }
func (m Machine) Downgrade() statemachine.Downgrade           { return m.machine.Downgrade() }
func (m Machine) ClusterVersion() string                      { return m.machine.ClusterVersion() }
func (m Machine) BackupProgress() statemachine.BackupProgress { return m.machine.BackupProgress() }
func (m Machine) Following() statemachine.Following           { return *m.machine.Following() }
func (m Machine) Phase() logentry.Phase                       { return m.machine.Following().Phase }

func (m Machine) Lease(id int64) (logentry.Lease, bool) { return m.machine.Lease(id) }

// Compaction, skipped revisions and value storage.

func (m Machine) CompactRevision() int64      { return m.machine.CompactRevision() }
func (m Machine) Gaps() mvcc.Gaps             { return m.machine.Gaps() }
func (m Machine) DueGap() statemachine.DueGap { return m.machine.DueGap() }
func (m Machine) Compacting() bool            { return m.machine.Compacting() }
func (m Machine) ExternalValues() int64       { return m.machine.ExternalValues() }
func (m Machine) ValuesInFiles() int64        { return m.machine.ValuesInFiles() }

// Memory is statemachine.Machine.Memory.
func (m Machine) Memory() int64 { return m.machine.Memory() }

func (m Machine) Unpublished() bool { return m.machine.Unpublished() }

// The read sets of requests.

func (m Machine) NeedsReadSet(r *pb.InternalRaftRequest) (needs, slow bool) {
	return m.machine.NeedsReadSet(r)
}

func (m Machine) LacksReadSet(r *pb.InternalRaftRequest) bool { return m.machine.LacksReadSet(r) }

func (m Machine) ReadAhead(e *logentry.Proposal) []*store.ValueError {
	return m.machine.ReadAhead(e)
}

// The members and their proposals.

func (m Machine) Members() []logentry.MemberInfo      { return m.machine.Members() }
func (m Machine) Departing() []logentry.MemberInfo    { return m.machine.Departing() }
func (m Machine) Voters() int                         { return m.machine.Voters() }
func (m Machine) CorruptMembers() []logentry.MemberID { return m.machine.CorruptMembers() }

func (m Machine) Member(id logentry.MemberID) (info logentry.MemberInfo, known bool) {
	return m.machine.Member(id)
}

func (m Machine) Removed(id logentry.MemberID) bool     { return m.machine.Removed(id) }
func (m Machine) Corrupt(id logentry.MemberID) bool     { return m.machine.Corrupt(id) }
func (m Machine) HasProposed(id logentry.MemberID) bool { return m.machine.HasProposed(id) }

func (m Machine) SeenBeyond(proposer logentry.MemberID, incarnation, sequence uint64) bool {
	return m.machine.SeenBeyond(proposer, incarnation, sequence)
}

func (m Machine) Seen(proposer logentry.MemberID, incarnation, sequence uint64) bool {
	return m.machine.Seen(proposer, incarnation, sequence)
}

func (m Machine) LastIncarnation(proposer logentry.MemberID) uint64 {
	return m.machine.LastIncarnation(proposer)
}
