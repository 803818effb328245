package server

import (
	"sync/atomic"
	"time"

	"github.com/detcd/detcd/netio/driver"
	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/netio/tracing"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// slowApplyLines is the least time between two lines about entries that took long to apply.
const slowApplyLines = time.Second

// watcher listens to what the member tells of itself: for the log, for metrics, and for its failure.
type watcher struct {
	node.Ignore
	driver *driver.Driver
	log    port.Logger
	self   port.MemberID
	leader port.MemberID // as of the last turn
	// changes counts the leaders seen.
	changes atomic.Uint64
	// damaged counts the damage that was found on the disk while the member ran, and mended what of it was written anew.
	damaged, mended atomic.Uint64
	timeline        *timeline
	// tracer, unless nil, is told of entries that belong to a trace; trace is that of the entry which is being applied.
	tracer *tracing.Tracer
	trace  statemachine.TraceID
	// applying measures how long applying takes. Only the goroutine that takes the turns uses it.
	applying *applying
	// slowApplies thins out the lines about slow ones.
	slowApplies *logging.Rarely
	// snapshots is told of each snapshot that was sent.
	snapshots snapshotSends
	// ended is told why the member can't go on, and returns what the operator is to be told.
	ended func(error) error
	// repair is Config.RepairCommand.
	repair string
}

var _ node.Observer = (*watcher)(nil)

// Writing implements node.Observer.
func (w *watcher) Writing(first, last uint64, durable bool) { w.timeline.write(first, last, durable) }

// Committed implements node.Observer.
func (w *watcher) Committed(e node.LogEntry) {
	w.applying.begin()
	w.timeline.commit(e.Index, w.applying.entry)
	if w.tracer != nil {
		w.trace = statemachine.TraceOf(e.Data)
	}
}

// Applied implements node.Observer.
func (w *watcher) Applied(s node.StateMark) {
	took, slow := w.applying.end()
	if w.trace != (statemachine.TraceID{}) {
		at := w.timeline.times(s.Index)
		w.tracer.Entry(w.trace, s.Index, at.Written, at.Durable, w.applying.entry, w.applying.entry.Add(took))
	}
	if !slow {
		return
	}
	if left, ok := w.slowApplies.Allow(""); ok {
		w.log.Log(port.Warn, "apply request took too long", "took", took, "expected-duration", w.applying.slowFrom, "entry", s.Index, "more-since-the-last-line", left)
	}
}

// RoleChanged implements node.Observer.
func (w *watcher) RoleChanged(s node.Standing) {
	if s.Leader == w.leader {
		return
	}
	if s.Leader != 0 {
		w.changes.Add(1)
	}
	w.log.Log(port.Info, "leader changed", "local-member-id", id(w.self), "term", s.Term, "old-leader", id(w.leader), "leader", id(s.Leader))
	w.leader = s.Leader
}

// SnapshotSent implements node.Observer.
func (w *watcher) SnapshotSent(follower port.MemberID, there bool) {
	w.snapshots.observe(follower, there)
}

// Failed implements node.Observer.
func (w *watcher) Failed(err error) {
	w.driver.Fail(w.ended(err))
}
