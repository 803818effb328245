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
type Machine struct{ of *statemachine.Machine }

// MachineOf returns the reading side of a state machine.
func MachineOf(m *statemachine.Machine) Machine { return Machine{m} }

// Where the state stands.

func (m Machine) Applied() (index, term uint64)     { return m.of.Applied() }
func (m Machine) Revision() int64                   { return m.of.Revision() }
func (m Machine) StateHash() uint64                 { return m.of.StateHash() }
func (m Machine) Published() *statemachine.View     { return m.of.Published() }
func (m Machine) Format() format.Version            { return m.of.Format() }
func (m Machine) Downgrade() statemachine.Downgrade { return m.of.Downgrade() }
func (m Machine) ClusterVersion() string            { return m.of.ClusterVersion() }
func (m Machine) Shipping() statemachine.Shipping   { return m.of.Shipping() }
func (m Machine) Following() statemachine.Following { return *m.of.Following() }
func (m Machine) Phase() statemachine.Phase         { return m.of.Following().Phase }

func (m Machine) Lease(id int64) (statemachine.Lease, bool) { return m.of.Lease(id) }

// Compactions, and where values are.

func (m Machine) CompactRevision() int64 { return m.of.CompactRevision() }
func (m Machine) Compacting() bool       { return m.of.Compacting() }
func (m Machine) ValuesOutside() int64   { return m.of.ValuesOutside() }
func (m Machine) ValuesInFiles() int64   { return m.of.ValuesInFiles() }

func (m Machine) Unpublished() bool { return m.of.Unpublished() }

// What requests depend on.

func (m Machine) NeedsFindings(r *pb.InternalRaftRequest) (needs, slow bool) {
	return m.of.NeedsFindings(r)
}

func (m Machine) LacksFindings(r *pb.InternalRaftRequest) bool { return m.of.LacksFindings(r) }

func (m Machine) ReadAhead(e *statemachine.Envelope) []*statemachine.ValueError {
	return m.of.ReadAhead(e)
}

// The members, and what they have proposed.

func (m Machine) Members() []statemachine.MemberInfo      { return m.of.Members() }
func (m Machine) Departing() []statemachine.MemberInfo    { return m.of.Departing() }
func (m Machine) Voters() int                             { return m.of.Voters() }
func (m Machine) CorruptMembers() []statemachine.MemberID { return m.of.CorruptMembers() }

func (m Machine) Member(id statemachine.MemberID) (info statemachine.MemberInfo, known bool) {
	return m.of.Member(id)
}

func (m Machine) Removed(id statemachine.MemberID) bool     { return m.of.Removed(id) }
func (m Machine) Corrupt(id statemachine.MemberID) bool     { return m.of.Corrupt(id) }
func (m Machine) HasProposed(id statemachine.MemberID) bool { return m.of.HasProposed(id) }

func (m Machine) SeenBeyond(proposer statemachine.MemberID, incarnation, sequence uint64) bool {
	return m.of.SeenBeyond(proposer, incarnation, sequence)
}

func (m Machine) Seen(proposer statemachine.MemberID, incarnation, sequence uint64) bool {
	return m.of.Seen(proposer, incarnation, sequence)
}

func (m Machine) LastIncarnation(proposer statemachine.MemberID) uint64 {
	return m.of.LastIncarnation(proposer)
}
