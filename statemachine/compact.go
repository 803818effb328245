package statemachine

import (
	"fmt"
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// compact immediately makes the revisions below the requested one unreadable. CompactStep removes
// their versions later. Each member does that at its own pace, which no reader can observe.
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

// CompactStep removes compacted versions that no view in use can read, and frees blocks that are
// mostly garbage. It visits at most budget events and versions, and reports whether another call
// can make progress now. Work that waits for a view does not count, so call it periodically, even
// when idle. A step that removes anything sets Unpublished: the sizes have changed, and only a new
// view releases the memory.
func (m *Machine) CompactStep(budget int) (more bool) {
	if !m.Compacting() {
		return false // the common case
	}
	m.sweepViews()
	more, changed := m.keys.CompactStep(budget, &m.pinned[0].keys, m.removable)
	m.changed = m.changed || changed
	return more
}

// Compacting reports whether CompactStep has work to do, now or after views are released.
func (m *Machine) Compacting() bool { return m.keys.Compacting() }

// CompactedTo returns the revision below which all compacted versions are removed, or -1.
func (m *Machine) CompactedTo() int64 { return m.keys.CompactedTo() }

// Dropped returns how many versions compactions have removed from this machine.
func (m *Machine) Dropped() uint64 { return m.keys.Dropped() }

// removable returns the revision below which no view in use can read.
func (m *Machine) removable() int64 {
	m.sweepViews()
	low := m.CompactRevision()
	for _, v := range m.pinned {
		low = min(low, v.CompactRevision())
	}
	return low
}

// compactTo compacts without an entry. It panics if the revision cannot be compacted.
func (m *Machine) compactTo(revision int64) {
	if _, err := m.compact(&pb.CompactionRequest{Revision: revision}); err != nil {
		panic(fmt.Sprintf("statemachine: cannot compact to %d (compact revision %d): %v",
			revision, m.CompactRevision(), err))
	}
	m.changed = true
}

// Shrink synchronously does a member's background work, for a tool that applies entries. It removes
// compacted versions, and passes excess values to External.Write. It invalidates earlier views. Its
// error is that of External.Write or External.Fits.
func (m *Machine) Shrink() error {
	if m.Compacting() {
		m.removeCompacted()
	}
	if err := m.store.WriteOut(); err != nil {
		return err
	}
	return m.checkMemory()
}

// removeCompacted synchronously removes all compacted versions.
func (m *Machine) removeCompacted() {
	for range 2 { // the second round frees the memory that the first one retired
		m.Publish() // the previous view retains everything
		for m.CompactStep(math.MaxInt) {
			continue
		}
	}
}
