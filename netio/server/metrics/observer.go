package metrics

import (
	"time"

	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/netio/tracing"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// slowApplyLines is the least time between two lines about entries that took long to apply.
const slowApplyLines = time.Second

// observer counts what the member tells of itself, and logs what people look for.
type observer struct {
	node.Observer
	m      *Metrics
	log    port.Logger
	self   port.MemberID
	leader port.MemberID // as of the last turn
	// tracer, unless nil, is told of entries that belong to a trace; trace is that of the entry which is being applied.
	tracer *tracing.Tracer
	trace  statemachine.TraceID
	// slowApplies thins out the lines about entries that took long.
	slowApplies *logging.Rarely
}

// Observer returns that of the member. next is told of damage, and of all that is not measured.
// tracer may be nil.
func (m *Metrics) Observer(self port.MemberID, log port.Logger, tracer *tracing.Tracer, next node.Observer) node.Observer {
	return &observer{Observer: next, m: m, log: log, self: self, tracer: tracer, slowApplies: logging.NewRarely(slowApplyLines)}
}

// Writing implements node.Observer.
func (o *observer) Writing(first, last uint64, durable bool) {
	o.m.timeline.write(first, last, durable)
}

// Committed implements node.Observer.
func (o *observer) Committed(e node.LogEntry) {
	o.m.applying.begin()
	o.m.timeline.commit(e.Index, o.m.applying.entry)
	if o.tracer != nil {
		o.trace = statemachine.TraceOf(e.Data)
	}
}

// Applied implements node.Observer.
func (o *observer) Applied(s node.StateMark) {
	took, slow := o.m.applying.end()
	if o.trace != (statemachine.TraceID{}) {
		at := o.m.timeline.times(s.Index)
		o.tracer.Entry(o.trace, s.Index, at.Written, at.Durable, o.m.applying.entry, o.m.applying.entry.Add(took))
	}
	if !slow {
		return
	}
	if left, ok := o.slowApplies.Allow(""); ok {
		o.log.Log(port.Warn, "apply request took too long", "took", took, "expected-duration", o.m.applying.slowFrom, "entry", s.Index, "more-since-the-last-line", left)
	}
}

// RoleChanged implements node.Observer.
func (o *observer) RoleChanged(s node.Standing) {
	if s.Leader == o.leader {
		return
	}
	if s.Leader != 0 {
		o.m.leaders.Add(1)
	}
	o.log.Log(port.Info, "leader changed", "local-member-id", id(o.self), "term", s.Term, "old-leader", id(o.leader), "leader", id(s.Leader))
	o.leader = s.Leader
}

// SnapshotSent implements node.Observer.
func (o *observer) SnapshotSent(follower port.MemberID, there bool) {
	if there {
		o.m.snapshotsSent.WithLabelValues(id(follower)).Inc()
	} else {
		o.m.snapshotsLost.WithLabelValues(id(follower)).Inc()
	}
}

// Damaged implements node.Observer.
func (o *observer) Damaged(file string, offset int64, mended bool) {
	if mended {
		o.m.mended.Add(1)
	} else {
		o.m.damaged.Add(1)
	}
	o.Observer.Damaged(file, offset, mended)
}
