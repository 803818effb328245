package sim

import (
	"slices"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// A plan tells changes of the members, and moves of the leader:
//
//	4s client who=steward at=m1 MemberAddRequest peerURLs:"http://new:2380" isLearner:true
//	6s client who=steward at=m1 added=0 MemberPromoteRequest
//	8s client who=steward at=m0 member=m2 MemberRemoveRequest
//
// Ids change with what was before. So a line names a founder by its name, and another member by how
// many were added before it.

const stewardName, memberChoice, addedChoice = "steward", "member", "added"

func isOfSteward(m proto.Message) bool {
	_, adds := m.(*pb.MemberAddRequest)
	return adds || memberIn(m) != nil
}

// memberIn returns the field by which a request names a member; nil: it has none.
func memberIn(m proto.Message) *uint64 {
	switch r := m.(type) {
	case *pb.MemberPromoteRequest:
		return &r.ID
	case *pb.MemberRemoveRequest:
		return &r.ID
	case *pb.MemberUpdateRequest:
		return &r.ID
	case *pb.MoveLeaderRequest:
		return &r.TargetID
	}
	return nil
}

// stewardsEvent is the line of a plan for a steward's errand.
func (e *errand) stewardsEvent(request proto.Message) *PlanEvent {
	r, n := e.conn.run, e.event(stewardName, proto.Clone(request))
	id := memberIn(n.Request)
	if id == nil {
		return n
	}
	at := slices.IndexFunc(r.seats, func(s *seat) bool { return uint64(s.peer.ID) == *id })
	if *id = 0; at >= r.setup.Members {
		n.choose(addedChoice, strconv.Itoa(at-r.setup.Members))
	} else if at >= 0 {
		n.choose(memberChoice, r.seats[at].name)
	}
	return n
}

// follow makes a request that a plan tells, as long as there is trouble.
func (s *steward) follow(e *PlanEvent) {
	r := s.run
	to, err := r.toldSeat(e)
	if err != nil || r.healed {
		return
	}
	request, about := proto.Clone(e.Request), r.toldMember(e)
	if id := memberIn(request); id != nil {
		*id = uint64(about.peer.ID)
	}
	s.at, s.told = to, e
	if _, moves := request.(*pb.MoveLeaderRequest); moves {
		s.wantsToLead(&s.connection, about, func() {})
	} else {
		s.ask(request)
	}
}

// toldMember is the member that a line is about. Where a plan was changed, fewer may have been
// added than it counts: then it is the last one.
func (r *Run) toldMember(e *PlanEvent) *seat {
	if n, err := strconv.ParseUint(e.value(addedChoice), 10, 16); err == nil {
		return r.seats[min(r.setup.Members+int(n), len(r.seats)-1)]
	}
	c := &choices{run: r, plan: e}
	return choose(c, memberChoice, nil, r.seats[0], r.seatOf)
}
