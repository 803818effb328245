package client

import (
	"errors"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/cluster"
)

// knownLeaders is what a member knew of leaders in one life, by its own clock.
type knownLeaders struct {
	leader port.MemberID
	since  port.Instant // when it came to know this one, or lost the last one, or began
	times  int          // how often it has come to know one
}

func (k *knownLeaders) turn(to port.MemberID, now port.Instant) {
	if to == k.leader {
		return
	}
	if k.leader == 0 || to == 0 {
		k.since = now
	}
	if k.leader = to; to != 0 {
		k.times++
	}
}

// guard holds a member to what a client has asked for, and to what a learner refuses.
type guard struct {
	*Client
	op  int
	res *cluster.Process
	// As the member took the request: it had to refuse it as a learner, and knew this of leaders.
	learns bool
	came   knownLeaders
	// When the member said that there is no leader, if it has, and what it knew then.
	refusedAt port.Instant
	refusing  knownLeaders
}

// comes is called as the member takes the request.
func (g *guard) comes(msg proto.Message) {
	g.learns, g.came = g.res.Member.Status().Learner && !servedByLearners(msg), lifeOf(g.res).leaders
}

// hears is given the member's word at the end of a wait. The call may take it much later.
func (g *guard) hears(err error) {
	if errors.Is(err, rpctypes.ErrGRPCNoLeader) {
		g.refusedAt, g.refusing = g.res.Seat.Host.Clock().Now(), lifeOf(g.res).leaders
	}
}

// check is given the answer.
func (g *guard) check(a Answer) {
	about := linearizability.Subject{Ops: []int{g.op}, Clients: []int{g.ID}}
	if wrong := g.asksForLeader(a); wrong != "" {
		g.Run.Fail(&cluster.Failure{Promise: "who asks for a leader waits for one, and is refused when there was none for an election timeout", Subject: about,
			Story: fmt.Sprintf("op %d is answered %v. Its client asks for a leader: %v. %s", g.op, a.Err, g.requiresLeader, wrong)})
	}
	if refused := errors.Is(a.Err, rpctypes.ErrGRPCNotSupportedForLearner); refused != g.learns {
		g.Run.Fail(&cluster.Failure{Promise: "a learner serves what it knows itself, and nothing else", Subject: about,
			Story: fmt.Sprintf("op %d is answered %v. The member had to refuse it as a learner: %v", g.op, a.Err, g.learns)})
	}
}

// asksForLeader says what is wrong with an answer, if the client asks for a leader, or is refused
// for want of one.
func (g *guard) asksForLeader(a Answer) string {
	if g.refusedAt == 0 {
		g.hears(a.Err)
	}
	now, known := g.refusedAt, g.refusing
	election := g.Run.Setup.ElectionTimeout()
	if !errors.Is(a.Err, rpctypes.ErrGRPCNoLeader) {
		if g.requiresLeader && a.Err == nil && g.came.leader == 0 && lifeOf(g.res).leaders.times == g.came.times {
			return "The member has known of no leader since the request came"
		}
		return ""
	}
	switch without := now.Sub(known.since); {
	case !g.requiresLeader || g.learns:
		return "It had to be served, or refused for another reason"
	case known.leader != 0 && known.since < now:
		return "The member knows of a leader"
	case known.leader == 0 && without < election:
		return fmt.Sprintf("The member has been without a leader for %v, and an election timeout is %v", without, election)
	}
	return ""
}

// servedByLearners says whether learners have to serve a request.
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
