package integrity

import (
	"slices"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/state"
)

// maxQueuedRequests bounds the queue of one peer. It exceeds maxInflight, because the queue may
// hold requests that have timed out.
const maxQueuedRequests = 2 * maxInflight

// valueServer responds to the requests of other members' ValueRepair.
//
// It reads one value at a time, and serves the peers round-robin. So each peer gets responses at
// short intervals, however long the backlog is, and can tell a busy member from one that is down.
type valueServer struct {
	env   *core.Env
	ports *Ports
	views *state.Views

	// queues has an element for each peer with pending requests. The first one is served next.
	queues []*requestQueue
	// reading is set while the first request of the first queue is on the lane.
	reading bool
}

// requestQueue holds the pending requests of one peer, oldest first.
type requestQueue struct {
	peer     port.MemberID
	requests []valueMessage
}

var markRequestRepeated = mark.Rare("a peer repeats a request for a value that is still queued")

// handleRequest queues a request. It drops a duplicate, so that retries do not add to the backlog
// that has caused them. It also drops a request if the queue is full; the peer retries.
func (s *valueServer) handleRequest(from port.MemberID, m valueMessage) {
	i := slices.IndexFunc(s.queues, func(q *requestQueue) bool { return q.peer == from })
	if i < 0 {
		i = len(s.queues)
		s.queues = append(s.queues, &requestQueue{peer: from})
	}
	q := s.queues[i]
	repeated := slices.ContainsFunc(q.requests, func(o valueMessage) bool {
		return o.revision == m.revision
	})
	markRequestRepeated.HitIf(repeated)
	if !repeated && len(q.requests) < maxQueuedRequests {
		q.requests = append(q.requests, m)
	}
	s.advance()
}

// advance starts the next read, unless one is in progress.
func (s *valueServer) advance() {
	for !s.reading && len(s.queues) > 0 {
		s.respond(s.queues[0].peer, s.queues[0].requests[0])
	}
}

// respond sends a requested value, or reports that this member lacks it. A member that has not
// applied the revision does not respond while it has a leader, as it will catch up.
func (s *valueServer) respond(to port.MemberID, m valueMessage) {
	view := s.views.AcquireView()
	behind := view.Revision() < m.revision.Main
	if behind && s.env.Leader() != 0 {
		view.Release()
		s.dequeue()
		return
	}
	m.op = valueResp
	var err error
	s.reading = true
	s.ports.HistoryLane.Run(func() { m.kv, err = view.ValueAt(m.key, m.revision) }, func() {
		view.Release()
		s.reading = false
		if s.env.Err() != nil || s.env.Stopping() {
			s.queues = nil
			return
		}
		if m.kv == nil && err == nil && !behind {
			m.op = ValueGone
		}
		s.ports.Network.Send(to, port.Normal, m.encode())
		s.dequeue()
		s.advance()
	})
}

// dequeue removes the request that was served, and moves its peer behind the others.
func (s *valueServer) dequeue() {
	q := s.queues[0]
	s.queues = slices.Delete(s.queues, 0, 1)
	q.requests = slices.Delete(q.requests, 0, 1)
	if len(q.requests) > 0 {
		s.queues = append(s.queues, q)
	}
}
