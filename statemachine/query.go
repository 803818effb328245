package statemachine

// SessionWindow is how many of a proposer's newest batches are told apart. An older batch counts as applied already. So a proposer keeps the
// sequences of all batches that it waits for within so many.
const SessionWindow = sessionWindow

// Seen says whether the batch of that sequence was applied, or is given up on.
func (m *Machine) Seen(proposer MemberID, incarnation, sequence uint64) bool {
	s, known := m.sessions.Get(session{proposer: proposer})
	return known && s.seen(incarnation, sequence)
}

// SeenBeyond says whether a later batch of the proposer's was applied, of this run or of a later one.
func (m *Machine) SeenBeyond(proposer MemberID, incarnation, sequence uint64) bool {
	s, known := m.sessions.Get(session{proposer: proposer})
	return known && s.beyond(incarnation, sequence)
}

// HasProposed says whether a batch of that proposer was ever applied.
func (m *Machine) HasProposed(proposer MemberID) bool {
	return m.sessions.Has(session{proposer: proposer})
}

// LastIncarnation is the newest run of a proposer of which a batch was applied; 0: none.
func (m *Machine) LastIncarnation(proposer MemberID) uint64 {
	s, known := m.sessions.Get(session{proposer: proposer})
	if !known {
		return 0
	}
	return s.incarnation
}

// Members returns the members of the cluster, ordered by id.
func (m *Machine) Members() []MemberInfo { return m.members.Rows() }

// ClusterVersion is the version that the members have agreed to speak, empty while they have not.
func (m *Machine) ClusterVersion() string { return m.clusterVersion }

// RemovedMembers returns the ids of all members that have been removed, in order. They are never used again.
func (m *Machine) RemovedMembers() []MemberID { return m.removed.Rows() }

// Removed says that a member with this id has been removed.
func (m *Machine) Removed(id MemberID) bool { return m.removed.Has(id) }

// Member returns one member.
func (m *Machine) Member(id MemberID) (MemberInfo, bool) { return m.members.Get(MemberInfo{ID: id}) }

// Voters is how many members vote.
func (m *Machine) Voters() int { return int(m.voters()) }
