package node

import (
	"cmp"
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/statemachine/format"
)

// CheckConsistency compares each cache, index and counter of the member with its source, and
// returns the first difference. It scans the state, and is meant for the simulator. Call it after a
// turn, while no lane runs a job. It changes nothing.
func (m *Member) CheckConsistency() error {
	if m.env.Err() != nil || m.bootstrap != nil || m.env.Stopping() || m.log.Closing() {
		return nil
	}
	return cmp.Or(m.checkRaftCopies(), m.checkStateCopies(), m.machine.CheckConsistency(),
		m.views.CheckConsistency(), m.log.CheckConsistency(), m.storage.CheckConsistency(),
		m.appender.CheckConsistency(), m.proposals.CheckConsistency(), m.reads.CheckConsistency(),
		m.leaseLeader.CheckConsistency(), m.formats.CheckConsistency())
}

// checkRaftCopies compares the member's copies of Raft's state, once it has handled every Ready.
func (m *Member) checkRaftCopies() error {
	if m.raft.HasReady() || m.log.Installing() {
		return nil
	}
	s := m.raft.BasicStatus()
	applied, appliedTerm := m.machine.Applied()
	switch {
	case m.env.Term() != s.GetTerm() || uint64(m.env.Leader()) != s.Lead ||
		(m.env.Role() == core.Leader) != (s.RaftState == raft.StateLeader):
		return fmt.Errorf("it is %v in term %d under %x, but Raft is %v in term %d under %x",
			m.env.Role(), m.env.Term(), uint64(m.env.Leader()), s.RaftState, s.GetTerm(), s.Lead)
	case !proto.Equal(m.env.RaftConfState(), m.env.ConfState()):
		return fmt.Errorf("its configuration is {%v}, but Raft's is {%v}",
			m.env.ConfState(), m.env.RaftConfState())
	case m.log.TermOf(applied) != appliedTerm:
		return fmt.Errorf("it has applied entry %d of term %d, but its log has term %d there",
			applied, appliedTerm, m.log.TermOf(applied))
	case applied == m.log.LastIndex() && m.appender.Unapplied() > 0:
		return fmt.Errorf("it has applied its whole log, but counts %d unapplied batches",
			m.appender.Unapplied())
	}
	return nil
}

// checkStateCopies compares what the layers have noted of the replicated state.
func (m *Member) checkStateCopies() error {
	applied, _ := m.machine.Applied()
	hash, hashed := m.hashCheck.Lookup(applied)
	removed := m.machine.Removed(uint64(m.env.ID()))
	switch {
	case !proto.Equal(m.env.ConfState(), core.ConfStateOf(m.machine.Members())):
		return fmt.Errorf("its configuration is {%v}, but its members are %v",
			m.env.ConfState(), m.machine.Members())
	case applied > 0 && (!hashed || hash != m.machine.StateHash()):
		return fmt.Errorf("it has not recorded the state hash of entry %d", applied)
	case m.removal.Retired() != removed:
		return fmt.Errorf("it is retired: %v, but removed: %v", m.removal.Retired(), removed)
	case m.machine.Format() >= format.ValueFiles && !m.machine.FilesAllowed():
		return errors.New("its format allows value files, but its store uses none")
	}
	return nil
}
