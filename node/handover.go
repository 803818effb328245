package node

import (
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/port"
)

// errHandOverLate is etcd's word for a leader that did not come to be replaced.
var errHandOverLate = status.Error(codes.Unknown, "etcdserver: request timed out, leader transfer took too long")

// handOvers are the requests that this leader make way for a chosen member.
type handOvers struct {
	env  *core
	list []handOver
	// start has raft begin to hand leadership over.
	start func(to port.MemberID)
}

// newHandOvers returns the task that serves requests for a leadership transfer.
func newHandOvers(c *core, raft *writableRaft) *handOvers {
	return &handOvers{env: c, start: raft.handOver}
}

type handOver struct {
	to       port.MemberID
	deadline port.Instant
	done     func(error)
}

func (h *handOvers) ask(to port.MemberID, done func(error)) {
	answer := func(err error) { h.env.later(func() { done(err) }) }
	member, known := h.env.Machine().Member(uint64(to))
	switch {
	case h.env.Stopping() || h.env.Err() != nil:
		answer(ErrStopped)
	case !h.env.leads():
		answer(rpctypes.ErrGRPCNotLeader)
	case !known || member.Learner:
		answer(rpctypes.ErrGRPCBadLeaderTransferee)
	case to == h.env.ID():
		answer(nil)
	default:
		h.env.log(port.Info, "leadership transfer starting", "to", to)
		// Raft gives up after an election timeout. The other one may be elected just then, and this member hears of it a little later.
		h.list = append(h.list, handOver{to, h.env.now().Add(2 * h.env.electionTimeout()), done})
		h.start(to)
		h.env.RequestTurn()
	}
}

// beginTerm answers those whose member leads now.
func (h *handOvers) beginTerm(uint64) {
	h.answer(func(o handOver) bool { return o.to == h.env.Leader() }, nil)
}

// tick gives up what took too long.
func (h *handOvers) tick(now port.Instant) {
	h.answer(func(o handOver) bool { return now >= o.deadline }, errHandOverLate)
}

func (h *handOvers) end() { h.answer(func(handOver) bool { return true }, ErrStopped) }

func (h *handOvers) answer(which func(handOver) bool, err error) {
	h.list = slices.DeleteFunc(h.list, func(o handOver) bool {
		over := which(o)
		if over {
			h.env.later(func() { o.done(err) })
		}
		return over
	})
}
