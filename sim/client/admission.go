package client

import (
	"errors"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/cluster"
)

// leaderState is one process's knowledge of the leader, by its own clock.
type leaderState struct {
	leader  port.MemberID
	since   port.Instant // when it started, lost its leader, or found one again
	changes int          // how often it has learned of a new leader
	// previous is the value of since before its last change.
	previous port.Instant
}

func (s *leaderState) update(leader port.MemberID, now port.Instant) {
	if leader == s.leader {
		return
	}
	if s.leader == 0 || leader == 0 {
		s.previous = s.since
		s.since = now
	}
	s.leader = leader
	if leader != 0 {
		s.changes++
	}
}

// admissionChecker checks one request's require-leader option, and that learners refuse it if they
// must.
type admissionChecker struct {
	*Client
	op      int
	process *cluster.Process
	// The member's state when it received the request.
	learnerMustRefuse bool
	leaderAtRequest   leaderState
	// When the member reported ErrGRPCNoLeader, if it did, and its state then.
	refusedAt       port.Instant
	leaderAtRefusal leaderState
	// refusalTurn is when that turn began. A tick decides, and the result follows at the turn's end.
	refusalTurn port.Instant
}

// observeRequest is called when the member receives the request.
func (c *admissionChecker) observeRequest(msg proto.Message) {
	c.learnerMustRefuse, c.leaderAtRequest = c.process.Member.Status().Learner && !servedByLearners(msg), stateOf(c.process).leader
}

// observeError is called with the member's result of a wait. The call may consume it much later.
func (c *admissionChecker) observeError(err error) {
	if errors.Is(err, rpctypes.ErrGRPCNoLeader) {
		c.refusedAt, c.leaderAtRefusal = c.process.Replica.Host.Clock().Now(), stateOf(c.process).leader
		c.refusalTurn = c.process.Replica.Host.TurnBegan()
	}
}

func (c *admissionChecker) check(a Answer) {
	subject := observed.Subject{Ops: []int{c.op}, Clients: []int{c.ID}}
	if problem := c.checkRequireLeader(a); problem != "" {
		c.Run.Fail(&cluster.Failure{Invariant: "who asks for a leader waits for one, and is refused when there was none for an election timeout", Subject: subject,
			Message: fmt.Sprintf("op %d returns %v. Its client requires a leader: %v. %s", c.op, a.Err, c.requiresLeader, problem)})
	}
	if refused := errors.Is(a.Err, rpctypes.ErrGRPCNotSupportedForLearner); refused != c.learnerMustRefuse {
		c.Run.Fail(&cluster.Failure{Invariant: "a learner serves what it knows itself, and nothing else", Subject: subject,
			Message: fmt.Sprintf("op %d returns %v. The member had to refuse it as a learner: %v", c.op, a.Err, c.learnerMustRefuse)})
	}
}

// checkRequireLeader describes how an answer violates the require-leader rules, or returns "".
func (c *admissionChecker) checkRequireLeader(a Answer) string {
	if c.refusedAt == 0 {
		c.observeError(a.Err)
	}
	now, state := c.refusedAt, c.leaderAtRefusal
	electionTimeout := c.Run.Setup.ElectionTimeout()
	if !errors.Is(a.Err, rpctypes.ErrGRPCNoLeader) {
		if c.requiresLeader && a.Err == nil && c.leaderAtRequest.leader == 0 && stateOf(c.process).leader.changes == c.leaderAtRequest.changes {
			return "The member has had no leader since the request arrived"
		}
		return ""
	}
	if state.leader != 0 && state.since >= c.refusalTurn {
		// The leader was found in the same turn, so the time before it must justify the refusal.
		state = leaderState{since: state.previous}
	}
	switch leaderless := now.Sub(state.since); {
	case !c.requiresLeader || c.learnerMustRefuse:
		return "It had to be served, or refused for another reason"
	case state.leader != 0:
		return "The member knows of a leader"
	case leaderless < electionTimeout:
		return fmt.Sprintf("The member has been without a leader for %v, and an election timeout is %v", leaderless, electionTimeout)
	}
	return ""
}

// servedByLearners reports whether learners must serve a request.
func servedByLearners(msg proto.Message) bool {
	switch r := msg.(type) {
	case *pb.RangeRequest:
		return r.GetSerializable()
	case *pb.StatusRequest, *inspectpb.UsageRequest, *inspectpb.FindRequest,
		*inspectpb.ActivityRequest, *inspectpb.ReportRequest:
		return true
	}
	return false
}
