package peer

import (
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
)

// errHandOverLate is etcd's word for a leader that did not come to be replaced.
var errHandOverLate = status.Error(codes.Unknown, "etcdserver: request timed out, leader transfer took too long")

// LeaderTransfers are the requests that this leader make way for a chosen member.
type LeaderTransfers struct {
	env  *core.Env
	list []handOver
	// start has raft begin to hand leadership over.
	start func(to port.MemberID)
}

// NewLeaderTransfers returns the task that serves requests for a leadership transfer.
func NewLeaderTransfers(c *core.Env, raft *core.RawNode) *LeaderTransfers {
	return &LeaderTransfers{env: c, start: raft.TransferLeadership}
}

type handOver struct {
	to       port.MemberID
	deadline port.Instant
	done     func(error)
}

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
		// Raft gives up after an election timeout. The other one may be elected just then, and this member hears of it a little later.
		h.list = append(h.list, handOver{to, h.env.Now().Add(2 * h.env.ElectionTimeout()), done})
		h.start(to)
		h.env.RequestTurn()
	}
}

// BeginTerm answers those whose member leads now.
func (h *LeaderTransfers) BeginTerm(uint64) {
	h.answer(func(o handOver) bool { return o.to == h.env.Leader() }, nil)
}

// Tick gives up what took too long.
func (h *LeaderTransfers) Tick(now port.Instant) {
	h.answer(func(o handOver) bool { return now >= o.deadline }, errHandOverLate)
}

func (h *LeaderTransfers) Stop() { h.answer(func(handOver) bool { return true }, core.ErrStopped) }

func (h *LeaderTransfers) answer(which func(handOver) bool, err error) {
	h.list = slices.DeleteFunc(h.list, func(o handOver) bool {
		over := which(o)
		if over {
			h.env.Later(func() { o.done(err) })
		}
		return over
	})
}
