package peer

import (
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
)

// errHandOverLate is etcd's error for a leadership transfer that timed out.
var errHandOverLate = status.Error(codes.Unknown,
	"etcdserver: request timed out, leader transfer took too long")

// LeaderTransfers is the task that serves requests to transfer leadership to a chosen member.
type LeaderTransfers struct {
	env  *core.Env
	list []handOver
	// start makes Raft begin a leadership transfer.
	start func(to port.MemberID)
}

// handOver is a request that waits for its transferee to become the leader.
type handOver struct {
	to       port.MemberID
	deadline port.Instant
	done     func(error)
}

// NewLeaderTransfers returns the task that serves requests for a leadership transfer.
func NewLeaderTransfers(c *core.Env, raft *core.RawNode) *LeaderTransfers {
	return &LeaderTransfers{env: c, start: raft.TransferLeadership}
}

// Request transfers leadership to a voter. It fails unless this member is the leader. done is
// called at the end of this turn or a later one, with nil once the transferee leads.
func (h *LeaderTransfers) Request(to port.MemberID, done func(error)) {
	answer := func(err error) { h.env.Later(func() { done(err) }) }
	member, known := h.env.Machine().Member(uint64(to))
	switch {
	case h.env.Stopping() || h.env.Err() != nil:
		answer(core.ErrStopped)
	case !h.env.IsLeader():
		answer(rpctypes.ErrGRPCNotLeader)
	case !known || member.Learner:
		answer(rpctypes.ErrGRPCBadLeaderTransferee)
	case to == h.env.ID():
		answer(nil)
	default:
		h.env.Log(port.Info, "leadership transfer starting", "to", to)
		// Raft aborts the transfer after one election timeout. The transferee may be elected just
		// then, and this member learns of it a little later.
		deadline := h.env.Now().Add(2 * h.env.ElectionTimeout())
		h.list = append(h.list, handOver{to, deadline, done})
		h.start(to)
		h.env.RequestTurn()
	}
}

// BeginTerm implements core.Task. It completes the requests whose transferee is now the leader.
func (h *LeaderTransfers) BeginTerm(uint64) {
	h.answer(func(o handOver) bool { return o.to == h.env.Leader() }, nil)
}

// Tick implements core.Task. It fails the requests that have timed out.
func (h *LeaderTransfers) Tick(now port.Instant) {
	h.answer(func(o handOver) bool { return now >= o.deadline }, errHandOverLate)
}

// Stop implements core.Task. It fails all pending requests.
func (h *LeaderTransfers) Stop() {
	h.answer(func(handOver) bool { return true }, core.ErrStopped)
}

// answer completes the selected requests with err.
func (h *LeaderTransfers) answer(which func(handOver) bool, err error) {
	h.list = slices.DeleteFunc(h.list, func(o handOver) bool {
		over := which(o)
		if over {
			h.env.Later(func() { o.done(err) })
		}
		return over
	})
}
