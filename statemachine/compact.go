package statemachine

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/mark"
)

// compactPass is the removal of what one compaction made unreachable, in steps.
type compactPass struct {
	running bool
	target  int64 // revisions below are being removed
	pos     int64 // the next event to look at
	held    int64 // the first event still in the log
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
	m.log.begin = m.log.find(m.compacted)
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
	p := &m.pass
	if !m.Compacting() {
		return false // as in most turns
	}
	m.sweepViews()
	m.store.release(m.pinned[0].number)
	before, retired := m.bytes, len(m.store.retired)
	defer func() { m.changed = m.changed || m.bytes != before || len(m.store.retired) != retired }()
	if budget = m.store.evacuate(budget, m.views+1); !p.running && budget > 0 {
		if p.target = m.removable(); p.target <= p.done {
			markViewHolds.HitIf(p.done < m.compacted)
			return false
		}
		p.pos, p.running = p.held, true
		m.store.oldest.Store(p.target)
	}
	for ; budget > 0; budget-- {
		if p.pos == m.log.end || m.log.at(p.pos).main() > p.target {
			p.running, p.done = false, p.target
			return m.removable() > p.done || len(m.store.sparse) > 0
		}
		m.compactEvent(m.log.placeOf(p.pos))
		p.pos++
	}
	return true
}

// Compacting says whether something is left for CompactStep, be it now or once views in use are let go.
func (m *Machine) Compacting() bool {
	return m.pass.running || m.pass.done < m.compacted || len(m.store.sparse)+len(m.store.retired) > 0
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

var markDeletionAtCompaction = mark.New("a compaction keeps a deletion, made at the very revision that it compacts to")

// compactEvent deals with the event at the pass's place: the version at p. From the target on, it hides the version before it, which therefore goes. If it lies below
// the target, nobody can ask for the event any more, and its place in the log goes too.
func (m *Machine) compactEvent(p place) {
	target, v := m.pass.target, m.store.version(p)
	if before := v.before(); before > 0 {
		v.setBefore(0, v.sinceLinks())
		if old := m.store.version(before); old.main() < target {
			m.drop(before, old) // its event was dropped before, so this was the last way to it
		} else {
			old.hide()
		}
	}
	if v.main() == target {
		markDeletionAtCompaction.HitIf(v.deleted())
		return
	}
	m.log.drop(m.pass.pos)
	m.store.unlogged(p)
	m.pass.held++
	switch {
	case v.hidden():
		m.drop(p, v)
	case v.deleted():
		m.removeDead(p, v)
	}
}

// drop forgets a version to which nothing leads any more.
func (m *Machine) drop(p place, v *version) {
	m.bytes -= v.bytes()
	m.dropped++
	m.store.drop(p, m.views+1)
}

var markDeadAgain = mark.New("a deleted key was created again before a compaction could remove it")

// removeDead removes the key whose newest version is the deletion v, at p. If the key was created again since, v stays beneath its newer versions, until
// a later pass.
func (m *Machine) removeDead(p place, v *version) {
	if m.store.newestAt(v.chain()) != p {
		markDeadAgain.Hit()
		return
	}
	m.dead.Delete(v.key())
	m.treesChanged = true
	m.bytes -= keyOverhead
	m.store.retireChain(v.chain(), m.views+1)
	m.drop(p, v)
}
