// Package readonly is what most parts of a member have of the replicated state and of raft: they
// ask, and change nothing. The compiler sees to that, as what can be changed is hidden in here. The
// few parts that apply entries or step raft list what they do it with in their structs (package
// node, writable.go).
//
// A call through these types is the call itself: they are inlined, and nothing is allocated.
package readonly

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// Machine is the replicated state as of the last applied entry. It belongs to the member's turns, as
// the state machine does; Published is the view that any goroutine may read. Each method is that of
// statemachine.Machine. One that a part needs is added here if it changes nothing.
type Machine struct{ machine *statemachine.Machine }

// MachineOf returns the reading side of a state machine.
func MachineOf(m *statemachine.Machine) Machine { return Machine{m} }

// Where the state stands.

func (m Machine) Applied() (index, term uint64)     { return m.machine.Applied() }
func (m Machine) Revision() int64                   { return m.machine.Revision() }
func (m Machine) StateHash() uint64                 { return m.machine.StateHash() }
func (m Machine) Published() *statemachine.View     { return m.machine.Published() }
func (m Machine) Format() format.Version            { return m.machine.Format() }
func (m Machine) Downgrade() statemachine.Downgrade { return m.machine.Downgrade() }
func (m Machine) ClusterVersion() string            { return m.machine.ClusterVersion() }
func (m Machine) Shipping() statemachine.Shipping   { return m.machine.Shipping() }
func (m Machine) Following() statemachine.Following { return *m.machine.Following() }
func (m Machine) Phase() statemachine.Phase         { return m.machine.Following().Phase }

func (m Machine) Lease(id int64) (statemachine.Lease, bool) { return m.machine.Lease(id) }

// Compactions, and where values are.

func (m Machine) CompactRevision() int64 { return m.machine.CompactRevision() }
func (m Machine) Compacting() bool       { return m.machine.Compacting() }
func (m Machine) ValuesOutside() int64   { return m.machine.ValuesOutside() }
func (m Machine) ValuesInFiles() int64   { return m.machine.ValuesInFiles() }

func (m Machine) Unpublished() bool { return m.machine.Unpublished() }

// What requests depend on.

func (m Machine) NeedsFindings(r *pb.InternalRaftRequest) (needs, slow bool) {
	return m.machine.NeedsFindings(r)
}

func (m Machine) LacksFindings(r *pb.InternalRaftRequest) bool { return m.machine.LacksFindings(r) }

func (m Machine) ReadAhead(e *statemachine.Envelope) []*statemachine.ValueError {
	return m.machine.ReadAhead(e)
}

// The members, and what they have proposed.

func (m Machine) Members() []statemachine.MemberInfo      { return m.machine.Members() }
func (m Machine) Departing() []statemachine.MemberInfo    { return m.machine.Departing() }
func (m Machine) Voters() int                             { return m.machine.Voters() }
func (m Machine) CorruptMembers() []statemachine.MemberID { return m.machine.CorruptMembers() }

func (m Machine) Member(id statemachine.MemberID) (info statemachine.MemberInfo, known bool) {
	return m.machine.Member(id)
}

func (m Machine) Removed(id statemachine.MemberID) bool     { return m.machine.Removed(id) }
func (m Machine) Corrupt(id statemachine.MemberID) bool     { return m.machine.Corrupt(id) }
func (m Machine) HasProposed(id statemachine.MemberID) bool { return m.machine.HasProposed(id) }

func (m Machine) SeenBeyond(proposer statemachine.MemberID, incarnation, sequence uint64) bool {
	return m.machine.SeenBeyond(proposer, incarnation, sequence)
}

func (m Machine) Seen(proposer statemachine.MemberID, incarnation, sequence uint64) bool {
	return m.machine.Seen(proposer, incarnation, sequence)
}

func (m Machine) LastIncarnation(proposer statemachine.MemberID) uint64 {
	return m.machine.LastIncarnation(proposer)
}
