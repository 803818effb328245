package metrics

import (
	"fmt"
	"time"

	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/netio/tracing"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/logentry"
)

// slowApplyLogInterval is the minimum time between warnings about slow applies.
const slowApplyLogInterval = time.Second

// observer counts the member's events, and logs leader changes and slow applies.
type observer struct {
	core.Observer
	m      *Metrics
	log    port.Logger
	self   port.MemberID
	leader port.MemberID // as of the last turn
	// tracer, if not nil, records traced entries. trace belongs to the entry being applied.
	tracer         *tracing.Tracer
	trace          logentry.TraceID
	slowLogLimiter *logging.RateLimiter
}

// Observer returns the member's observer. It forwards Damaged, and all events that it does not
// measure, to next. tracer may be nil.
func (m *Metrics) Observer(self port.MemberID, log port.Logger, tracer *tracing.Tracer, next core.Observer) core.Observer {
	return &observer{Observer: next, m: m, log: log, self: self, tracer: tracer, slowLogLimiter: logging.NewRateLimiter(slowApplyLogInterval)}
}

// Writing implements core.Observer.
func (o *observer) Writing(first, last uint64, durable bool) {
	o.m.timeline.recordWrite(first, last, durable)
}

// Committed implements core.Observer.
func (o *observer) Committed(e core.LogEntry) {
	o.m.apply.begin()
	o.m.timeline.recordCommit(e.Index, o.m.apply.entryStart)
	if o.tracer != nil {
		o.trace = logentry.TraceOf(e.Data)
	}
}

// Applied implements core.Observer.
func (o *observer) Applied(s core.IndexedHash) {
	took, slow := o.m.apply.end()
	if o.trace != (logentry.TraceID{}) {
		times := o.m.timeline.times(s.Index)
		o.tracer.Entry(o.trace, s.Index, times.Written, times.Durable, o.m.apply.entryStart, o.m.apply.entryStart.Add(took))
	}
	if !slow {
		return
	}
	if suppressed, ok := o.slowLogLimiter.Allow(""); ok {
		o.log.Log(port.Warn, "apply request took too long", "took", took, "expected-duration", o.m.apply.slowThreshold, "entry", s.Index, "more-since-the-last-line", suppressed)
	}
}

// RoleChanged implements core.Observer.
func (o *observer) RoleChanged(s core.RaftState) {
	if s.Leader == o.leader {
		return
	}
	if s.Leader != 0 {
		o.m.leaderChanges.Add(1)
		// Log queries and scripts that were written for etcd look for this text.
		elected := fmt.Sprintf("raft.node: %s elected leader %s at term %d",
			formatID(o.self), formatID(s.Leader), s.Term)
		o.log.Log(port.Info, elected)
	}
	o.log.Log(port.Info, "leader changed", "local-member-id", formatID(o.self), "term", s.Term, "old-leader", formatID(o.leader), "leader", formatID(s.Leader))
	o.leader = s.Leader
}

// SnapshotSent implements core.Observer.
func (o *observer) SnapshotSent(follower port.MemberID, succeeded bool) {
	if succeeded {
		o.m.snapshotsSent.WithLabelValues(formatID(follower)).Inc()
	} else {
		o.m.snapshotsFailed.WithLabelValues(formatID(follower)).Inc()
	}
}

// Damaged implements core.Observer.
func (o *observer) Damaged(file string, offset int64, repaired bool) {
	if repaired {
		o.m.repaired.Add(1)
	} else {
		o.m.damaged.Add(1)
	}
	o.Observer.Damaged(file, offset, repaired)
}
