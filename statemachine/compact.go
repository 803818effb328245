package statemachine

import pb "go.etcd.io/etcd/api/v3/etcdserverpb"

// compact makes revisions below the requested one unreadable, at once. CompactStep removes what they held, later. Each member does that at its own
// pace: no reader can tell how far it is.
func (m *Machine) compact(r *pb.CompactionRequest) (*pb.CompactionResponse, error) {
	if err := m.keys.CheckCompact(r.GetRevision()); err != nil {
		return nil, err
	}
	if m.beforeCompaction != nil {
		m.beforeCompaction()
	}
	m.keys.Compact(r.GetRevision())
	m.refillReserves()
	return &pb.CompactionResponse{Header: m.header()}, nil
}

// CompactStep removes versions that were compacted away and that no view in use can see, and gives back the memory where most is gone. It looks at budget events and versions at most,
// and says whether there is more to do now. What a view in use still needs is not counted as more: call again once in a while, also when nothing else happens. A step that has removed
// something makes Unpublished true: the sizes have changed, and only a new view lets the memory go.
func (m *Machine) CompactStep(budget int) (more bool) {
	if !m.Compacting() {
		return false // as in most turns
	}
	m.sweepViews()
	more, changed := m.keys.CompactStep(budget, &m.pinned[0].keys, m.removable)
	m.changed = m.changed || changed
	return more
}

// Compacting says whether something is left for CompactStep, be it now or once views in use are let go.
func (m *Machine) Compacting() bool { return m.keys.Compacting() }

// CompactedTo is the revision below which everything has been removed; -1 at first.
func (m *Machine) CompactedTo() int64 { return m.keys.CompactedTo() }

// removable is the revision below which no view in use can read.
func (m *Machine) removable() int64 {
	m.sweepViews()
	low := m.CompactRevision()
	for _, v := range m.pinned {
		low = min(low, v.CompactRevision())
	}
	return low
}
