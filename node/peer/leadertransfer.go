package peer

import (
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/raft/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

// errTransferTimeout is etcd's error for a leadership transfer that timed out.
var errTransferTimeout = status.Error(codes.Unknown,
	"etcdserver: request timed out, leader transfer took too long")

// LeaderTransfers is the task that serves requests to transfer leadership to a chosen member.
type LeaderTransfers struct {
	env     *core.Env
	pending []transferRequest
	// start makes Raft begin a leadership transfer.
	start func(to port.MemberID)
}

// transferRequest is a request that waits for its transferee to become the leader.
type transferRequest struct {
	to       port.MemberID
	deadline port.Instant
	done     func(error)
}

// NewLeaderTransfers returns the task that serves requests for a leadership transfer.
func NewLeaderTransfers(env *core.Env, raft *core.RawNode) *LeaderTransfers {
	return &LeaderTransfers{env: env, start: raft.TransferLeadership}
}

// Request transfers leadership to a voter. It fails unless this member is the leader. done is
// called at the end of this turn or a later one, with nil once the transferee leads.
func (t *LeaderTransfers) Request(to port.MemberID, done func(error)) {
	respond := func(err error) { t.env.AfterTurn(func() { done(err) }) }
	member, known := t.env.Machine().Member(uint64(to))
	switch {
	case t.env.Stopping() || t.env.Err() != nil:
		respond(core.ErrStopped)
	case !t.env.IsLeader() || t.env.Raft().BasicStatus().RaftState != raft.StateLeader:
		// A message earlier in this turn may have deposed it. Its sender may be the transferee, and
		// long deposed too.
		respond(rpctypes.ErrGRPCNotLeader)
	case !known || !member.Votes():
		respond(rpctypes.ErrGRPCBadLeaderTransferee)
	case to == t.env.ID():
		respond(nil)
	default:
		t.env.Log(port.Info, "leadership transfer starting", "to", to)
		// Raft aborts the transfer after one election timeout. The transferee may be elected just
		// then, and this member learns of it a little later.
		deadline := t.env.Now().Add(2 * t.env.ElectionTimeout())
		t.pending = append(t.pending, transferRequest{to, deadline, done})
		t.start(to)
		t.env.RequestTurn()
	}
}

// BeginTerm implements core.Task. It completes the requests whose transferee is now the leader.
func (t *LeaderTransfers) BeginTerm(uint64) {
	t.complete(func(r transferRequest) bool { return r.to == t.env.Leader() }, nil)
}

// Tick implements core.Task. It fails the requests that have timed out.
func (t *LeaderTransfers) Tick(now port.Instant) {
	t.complete(func(r transferRequest) bool { return now >= r.deadline }, errTransferTimeout)
}

// Stop implements core.Task. It fails all pending requests.
func (t *LeaderTransfers) Stop() {
	t.complete(func(transferRequest) bool { return true }, core.ErrStopped)
}

// complete responds to the selected requests with err.
func (t *LeaderTransfers) complete(match func(transferRequest) bool, err error) {
	t.pending = slices.DeleteFunc(t.pending, func(r transferRequest) bool {
		matched := match(r)
		if matched {
			t.env.AfterTurn(func() { r.done(err) })
		}
		return matched
	})
}
