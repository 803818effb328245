package sim

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
)

// steward is a person who changes the cluster's members while there is trouble: adds voters and learners, promotes, moves and removes them. It does not look whether the
// cluster stands that: with the strict check the members do, and without it nothing is lost, as everybody who belongs to the cluster is there in the end.
type steward struct {
	connection
	spots int // where new members were put
	// other is another person, who knows nothing of the first one.
	other connection
	// places draws whether a new member comes to an old place.
	places *prng.Source
	// follows: a plan tells what it asks for (plansteward.go).
	follows bool
}

const (
	stewardID = 9000
	// membersMost is how many members a cluster grows to.
	membersMost = 6
)

func (r *Run) newSteward() *steward {
	s := &steward{connection: connection{run: r, id: stewardID, chance: r.world.Stream("steward")}, places: r.world.Stream("old places")}
	s.other = connection{run: r, id: stewardID + 2, chance: r.world.Stream("another steward")}
	s.part, s.other.part = r.adding, r.adding
	r.actAs(&s.connection, "steward", rootUser, rootUser, staffUser)
	r.actAs(&s.other, "another steward", rootUser, rootUser, staffUser)
	return s
}

func (s *steward) rest() { s.actWithin(2 * s.run.setup.Turnover) }

// again has the steward try something else soon, as the last change was refused or came to nothing.
func (s *steward) again() { s.actWithin(min(2*s.run.setup.Turnover, 2*time.Second)) }

func (s *steward) actWithin(most time.Duration) {
	if s.follows {
		return
	}
	s.run.world.After(s.chance.Duration(0, most), world.Client, func() {
		if !s.run.healed {
			s.act()
		}
	})
}

// act makes one change, of members that the cluster has or had.
func (s *steward) act() {
	if s.move(); s.chance.Permille(60) {
		s.moveLeader()
		return
	}
	people := s.run.turnover.people
	if len(people) == 0 {
		s.rest()
		return
	}
	one := people[s.chance.Intn(len(people))]
	learner := one
	for _, m := range people {
		if m.Learner {
			learner = m
		}
	}
	if s.chance.Permille(50) {
		one = people[0]
		one.ID = uint64(s.run.seats[s.chance.Intn(len(s.run.seats))].peer.ID) // perhaps one that was removed
	}
	grow := 4
	if len(people) >= membersMost {
		grow = 0
	}
	switch s.chance.Weighted([]int{grow, grow, 5, 4, 1}) {
	case 0, 1:
		s.ask(&pb.MemberAddRequest{PeerURLs: s.place(), IsLearner: s.chance.Permille(600)})
	case 2:
		s.ask(&pb.MemberPromoteRequest{ID: learner.ID})
	case 3:
		s.ask(&pb.MemberRemoveRequest{ID: one.ID})
	case 4:
		moved := fmt.Sprintf("http://moved%d.simulated:2380", s.run.now())
		s.ask(&pb.MemberUpdateRequest{ID: one.ID, PeerURLs: []string{moved}})
	}
}

// ask asks for a change of the members.
func (s *steward) ask(request proto.Message) {
	switch r := request.(type) {
	case *pb.MemberAddRequest:
		added := func(a *pb.MemberAddResponse) uint64 { return a.GetMember().GetID() }
		change(s, r, added, !r.IsLearner, r.IsLearner)
	case *pb.MemberPromoteRequest:
		promoted := func(*pb.MemberPromoteResponse) uint64 { return r.ID }
		change(s, r, promoted, true, false)
	case *pb.MemberRemoveRequest:
		removed := func(*pb.MemberRemoveResponse) uint64 { return r.ID }
		change(s, r, removed, false, false)
	case *pb.MemberUpdateRequest:
		change(s, r, func(*pb.MemberUpdateResponse) uint64 { return 0 }, false, false)
	}
}

// place is where the next new member will be: often at the place of one that was removed.
func (s *steward) place() []string {
	var left [][]string
	for _, o := range s.run.seats {
		if urls := o.peer.PeerURLs; o.removed && !slices.ContainsFunc(s.run.turnover.people, func(m statemachine.MemberInfo) bool { return slices.Equal(m.PeerURLs, urls) }) {
			left = append(left, urls)
		}
	}
	if n := len(left); n > 0 && s.places.Permille(500) {
		return left[s.places.Intn(n)]
	}
	s.spots++
	return []string{"http://spot" + strconv.Itoa(s.spots) + ".simulated:2380"}
}

// change asks for a change. Where it is acknowledged, who says which member it was about, and that one votes, learns, or belongs to the cluster no more. 0: it says nothing
// of that.
func change[Resp any](s *steward, r proto.Message, who func(Resp) uint64, votes, learns bool) {
	run := s.run
	run.story.say("the steward asks %s: %T %v", s.at.name, r, r)
	s.visit(run.setup.Node.RequestTimeout+time.Second, r, func(p reply) {
		index := p.entry
		if resp, ok := p.value.(Resp); ok {
			run.story.say("the steward is answered: %v, by entry %d", resp, index)
			run.counts.Changes++
			if id := who(resp); id != 0 {
				run.failFor(run.checks.changes.Acknowledged(id, index, votes, learns, run.checks.members.At(index)))
			}
		} else {
			run.story.say("the steward has no success: %v", p.value)
			s.again()
			return
		}
		s.rest()
	})
}

// moveLeader asks the leader to make way for somebody. Mostly another person asks it to make way for
// somebody else, in the same moment: then one of the two has to hear that it came otherwise.
func (s *steward) moveLeader() {
	if l := s.run.leader(); l != nil {
		s.at = l
	}
	voters := s.run.voters()
	if len(voters) == 0 || s.other.chance.Permille(200) {
		s.wantsToLead(&s.connection, s.run.seats[s.chance.Intn(len(s.run.seats))], s.rest) // perhaps one that can't
		return
	}
	s.other.at = s.at
	s.wantsToLead(&s.connection, voters[s.chance.Intn(len(voters))], s.rest)
	s.wantsToLead(&s.other, voters[s.other.chance.Intn(len(voters))], func() {})
}

// wantsToLead asks the leader to make way for one member, and holds the answer to the truth.
func (s *steward) wantsToLead(c *connection, to *seat, then func()) {
	asked, life := s.run.now(), to.lives
	c.visit(5*time.Second, &pb.MoveLeaderRequest{TargetID: uint64(to.peer.ID)}, func(p reply) {
		if _, done := p.value.(*pb.MoveLeaderResponse); done && to.lives == life && !to.led(asked) {
			s.run.fail(&Failure{Promise: "what an administrator is told is so", Story: fmt.Sprintf("%s was to lead, it was said to be done, and it has not led since", to.name)})
		}
		then()
	})
}

// led says whether the member has led at some moment since a time.
func (s *seat) led(since int64) bool {
	return s.now == nil || s.now.role == node.Leader || s.now.ledUntil >= since
}
