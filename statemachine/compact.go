package statemachine

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine/store"
)

// compactPass is the removal of what one compaction made unreachable, in steps.
type compactPass struct {
	running bool
	target  int64 // revisions below are being removed
	pos     int64 // the next event to look at
	done    int64 // the target of the last finished pass; -1 at first
}

var (
	markCompactedBefore  = mark.New("a compaction is refused, as a later one came before it")
	markCompactionFuture = mark.Rare("a compaction is refused, as its revision lies in the future")
	markCompactionWithin = mark.Rare("a compaction comes while what an earlier one left is being removed")
)

// compact makes revisions below the requested one unreadable, at once. CompactStep removes what they held, later. Each member does that at its own
// pace: no reader can tell how far it is.
func (m *Machine) compact(r *pb.CompactionRequest) (*pb.CompactionResponse, error) {
	switch {
	case r.GetRevision() <= m.compacted:
		markCompactedBefore.Hit()
		return nil, rpctypes.ErrGRPCCompacted
	case r.GetRevision() > m.rev:
		markCompactionFuture.Hit()
		return nil, rpctypes.ErrGRPCFutureRev
	}
	if m.beforeCompaction != nil {
		m.beforeCompaction()
	}
	markCompactionWithin.HitIf(m.pass.running)
	m.compacted = r.GetRevision()
	m.store.Log().BeginAt(m.compacted)
	m.refillReserves()
	return &pb.CompactionResponse{Header: m.header()}, nil
}

var markViewHolds = mark.New("a view in use holds back what a compaction removes")

// CompactStep removes versions that were compacted away and that no view in use can see, and gives back the memory where most is gone. It looks at budget events and versions at most,
// and says whether there is more to do now. What a view in use still needs is not counted as more: call again once in a while, also when nothing else happens. A step that has removed
// something makes Unpublished true: the sizes have changed, and only a new view lets the memory go.
//
// What stays of a key: its versions from the compacted revision on, and the one that is visible at that revision. A deletion before the compacted
// revision goes. A deletion exactly at it stays, because a watch may start there.
func (m *Machine) CompactStep(budget int) (more bool) {
	p, log := &m.pass, m.store.Log()
	if !m.Compacting() {
		return false // as in most turns
	}
	m.sweepViews()
	m.store.Release(m.pinned[0].number)
	before, retired := m.bytes, len(m.store.Retired())
	defer func() { m.changed = m.changed || m.bytes != before || len(m.store.Retired()) != retired }()
	if budget = m.store.Evacuate(budget, m.views+1); !p.running && budget > 0 {
		if p.target = m.removable(); p.target <= p.done {
			markViewHolds.HitIf(p.done < m.compacted)
			return false
		}
		p.pos, p.running = log.Held(), true
		m.store.BeginPass(p.target)
	}
	for ; budget > 0; budget-- {
		if p.pos == log.End() || log.At(p.pos).Main() > p.target {
			p.running, p.done = false, p.target
			return m.removable() > p.done || m.store.Evacuating()
		}
		m.compactEvent()
		p.pos++
	}
	return true
}

// Compacting says whether something is left for CompactStep, be it now or once views in use are let go.
func (m *Machine) Compacting() bool {
	return m.pass.running || m.pass.done < m.compacted || m.store.Evacuating() ||
		len(m.store.Retired()) > 0
}

// CompactedTo is the revision below which everything has been removed; -1 at first.
func (m *Machine) CompactedTo() int64 { return m.pass.done }

// removable is the revision below which no view in use can read.
func (m *Machine) removable() int64 {
	m.sweepViews()
	low := m.compacted
	for _, v := range m.pinned {
		low = min(low, v.keys.compacted)
	}
	return low
}

// compactEvent removes what the event at the pass's position has made unreachable.
func (m *Machine) compactEvent() {
	if gone := m.store.CompactEvent(m.pass.pos, m.pass.target, m.views+1, m.drop); gone != nil {
		m.dead.Delete(gone)
		m.treesChanged = true
		m.bytes -= keyOverhead
	}
}

// drop forgets a version to which nothing leads any more.
func (m *Machine) drop(v *store.Version) {
	m.bytes -= versionBytes(v)
	m.dropped++
}
