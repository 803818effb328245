package statemachine

import (
	"fmt"
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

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

// compactTo compacts without an entry. The revision must be one that can be compacted.
func (m *Machine) compactTo(revision int64) {
	if _, err := m.compact(&pb.CompactionRequest{Revision: revision}); err != nil {
		panic(fmt.Sprintf("statemachine: revision %d can't be compacted, compacted is %d: %v",
			revision, m.CompactRevision(), err))
	}
	m.changed = true
}

// Shrink does at once what a running member does in steps and in lanes: it removes what is compacted,
// and has Outside.Write take the values that are too many. It is for a machine that a tool applies
// entries to. Views of before it must not be used any more. Its error is that of the write,
// or of Outside.Fits.
func (m *Machine) Shrink() error {
	if m.Compacting() {
		m.removeCompacted()
	}
	if err := m.store.WriteOut(); err != nil {
		return err
	}
	return m.checkMemory()
}

// removeCompacted removes all that is compacted, where nobody waits.
func (m *Machine) removeCompacted() {
	for range 2 { // the second time gives back what the first has retired
		m.Publish() // the view before it holds on to all
		for m.CompactStep(math.MaxInt) {
			continue
		}
	}
}
