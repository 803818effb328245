package actor

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/story"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
)

// steward is a person who changes the cluster's members while there is trouble: adds voters and
// learners, promotes, moves and removes them. It makes no change that would leave too few intact
// voters.
type steward struct {
	client.Connection
	actors *Actors
	spots  int // where new members were put
	// other is another person, who knows nothing of the first one.
	other client.Connection
	// places draws whether a new member comes to an old place.
	places *prng.Source
	// follows: a plan tells what it asks for (plansteward.go).
	follows bool
	grown   bool
}

const (
	StewardID = 9000
	// membersMost is how many members a cluster grows to.
	membersMost = 6
	// movedURL is how the URLs begin that members are moved to. Each is for one member only.
	movedURL = "http://moved"
)

func newSteward(r *Actors) *steward {
	s := &steward{Connection: client.Connection{Run: r.Clients, ID: StewardID, Chance: r.World.Stream("steward")}, actors: r,
		places: r.World.Stream("old places")}
	s.other = client.Connection{Run: r.Clients, ID: StewardID + 2, Chance: r.World.Stream("another steward")}
	s.Part, s.other.Part = r.Part, r.Part
	r.ActAs(&s.Connection, "steward", client.RootUser, client.RootUser, client.StaffUser)
	r.ActAs(&s.other, "another steward", client.RootUser, client.RootUser, client.StaffUser)
	return s
}

func (s *steward) rest() { s.actWithin(2 * s.Run.Setup.Turnover) }

// again has the steward try something else soon, as the last change was refused or came to nothing.
func (s *steward) again() { s.actWithin(min(2*s.Run.Setup.Turnover, 2*time.Second)) }

func (s *steward) actWithin(most time.Duration) {
	if s.follows {
		return
	}
	if s.growing() {
		most = min(most, time.Second)
	}
	s.Run.World.After(s.Chance.Duration(0, most), world.Client, func() {
		if !s.Run.Healed {
			s.act()
		}
	})
}

// growing reports whether a cluster that began with one member has yet to reach its size.
func (s *steward) growing() bool {
	s.grown = s.grown || len(s.Run.Voters()) >= s.Run.Setup.GrowTo
	return !s.grown
}

// act makes one change, of members that the cluster has or had.
func (s *steward) act() {
	if s.Move(); s.Chance.Permille(60) {
		s.moveLeader()
		return
	}
	people := s.Run.Members
	if len(people) == 0 {
		s.rest()
		return
	}
	one := people[s.Chance.Intn(len(people))]
	learner := one
	for _, m := range people {
		if m.Learner {
			learner = m
		}
	}
	if s.growing() && learner.Learner {
		s.ask(&pb.MemberPromoteRequest{ID: learner.ID})
		return
	}
	if s.growing() {
		s.ask(&pb.MemberAddRequest{PeerURLs: s.place(), IsLearner: s.Chance.Permille(600)})
		return
	}
	if s.Chance.Permille(50) {
		one = people[0]
		one.ID = uint64(s.Run.Seats[s.Chance.Intn(len(s.Run.Seats))].Peer.ID) // perhaps one that was removed
	}
	grow := 4
	if len(people) >= membersMost {
		grow = 0
	}
	shrink := 4
	if len(s.Run.Voters()) <= 3 {
		shrink = 2 // most faults need three voters
	}
	switch s.Chance.Weighted([]int{grow, grow, 5, shrink, 1}) {
	case 0, 1:
		s.ask(&pb.MemberAddRequest{PeerURLs: s.place(), IsLearner: s.Chance.Permille(600)})
	case 2:
		s.ask(&pb.MemberPromoteRequest{ID: learner.ID})
	case 3:
		s.ask(&pb.MemberRemoveRequest{ID: one.ID})
	case 4:
		moved := fmt.Sprintf("%s%d.simulated:2380", movedURL, s.Run.Now())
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
	for _, o := range s.Run.Seats {
		if urls := o.Peer.PeerURLs; o.Removed && !slices.ContainsFunc(s.Run.Members, func(m statemachine.MemberInfo) bool { return slices.Equal(m.PeerURLs, urls) }) {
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
	run := s.Run
	ended, survivable := run.Damage.BeginChange(r)
	if !survivable {
		s.again()
		return
	}
	run.Story.Say("the steward asks %s: %T %v", s.At.Name, r, r)
	s.Invoke(run.Setup.RequestTimeout()+time.Second, r, func(p client.Reply) {
		resp, done := p.Value.(Resp)
		if err, _ := p.Value.(error); done || p.Refused || p.Entry != 0 ||
			node.CertainlyNotApplied(err) {
			ended()
		}
		if index := p.Entry; done {
			run.Story.Say("the steward is answered: %v, by entry %d", resp, index)
			run.Counts.Changes++
			if id := who(resp); id != 0 {
				run.Violated(run.Checks.Changes.Acknowledged(id, index, votes, learns, run.Rosters.At(index)))
			}
		} else {
			run.Story.Say("the steward has no success: %v", p.Value)
		}
		if wrong := s.wrongAgain(r, p); wrong != "" {
			run.Failf("a change of the members that is asked for again does nothing more", "%v is answered %v: %s",
				story.Text{Message: r}, client.OutcomeText(p), wrong)
		}
		switch {
		case !s.follows && s.actors.needless():
			s.Move()
			s.ask(r)
		case done:
			s.rest()
		default:
			s.again()
		}
	})
}

// wrongAgain says what is wrong with an answer, if the change had been made before.
func (s *steward) wrongAgain(request proto.Message, p client.Reply) string {
	before := s.Run.Rosters.At(max(p.Entry, 1) - 1)
	switch r := request.(type) {
	case *pb.MemberPromoteRequest:
		if client.Is[*pb.MemberPromoteResponse](p.Value) && !slices.Contains(before.Learners, r.ID) {
			return "it was no learner"
		}
	case *pb.MemberRemoveRequest:
		if client.Is[*pb.MemberRemoveResponse](p.Value) && !before.Has(r.ID) {
			return "it was no member"
		}
	case *pb.MemberAddRequest:
		added, _ := p.Value.(*pb.MemberAddResponse)
		if slices.ContainsFunc(added.GetMembers(), func(m *pb.Member) bool {
			return m.ID != added.GetMember().GetID() && slices.Equal(m.PeerURLs, r.PeerURLs)
		}) {
			return "another member has these URLs"
		}
	case *pb.MemberUpdateRequest:
		if client.Says(p.Value, rpctypes.ErrPeerURLExist.Error()) && strings.HasPrefix(r.PeerURLs[0], movedURL) {
			return "no other member has these URLs"
		}
	}
	return ""
}

// moveLeader asks the leader to make way for somebody. Mostly another person asks it to make way for
// somebody else, in the same moment: then one of the two has to hear that it came otherwise.
func (s *steward) moveLeader() {
	if l := s.Run.Leader(); l != nil {
		s.At = l
	}
	voters := s.Run.Voters()
	if len(voters) == 0 || s.other.Chance.Permille(200) {
		s.wantsToLead(&s.Connection, s.Run.Seats[s.Chance.Intn(len(s.Run.Seats))], s.rest) // perhaps one that can't
		return
	}
	s.other.At = s.At
	s.wantsToLead(&s.Connection, voters[s.Chance.Intn(len(voters))], s.rest)
	s.wantsToLead(&s.other, voters[s.other.Chance.Intn(len(voters))], func() {})
}

// wantsToLead asks the leader to make way for one member, and holds the answer to the truth.
func (s *steward) wantsToLead(c *client.Connection, to *cluster.Seat, then func()) {
	asked, life := s.Run.Now(), to.Starts
	c.Invoke(5*time.Second, &pb.MoveLeaderRequest{TargetID: uint64(to.Peer.ID)}, func(p client.Reply) {
		if _, done := p.Value.(*pb.MoveLeaderResponse); done && to.Starts == life && !led(to, asked) {
			s.Run.Failf("what an administrator is told is so", "%s was to lead, it was said to be done, and it has not led since", to.Name)
		}
		then()
	})
}

// led says whether the member has led at some moment since a time.
func led(s *cluster.Seat, since int64) bool {
	return s.Process == nil || s.Process.Role == node.Leader || *ledUntilOf(s.Process) >= since
}

func beginTurnover(r *Actors) {
	if r.Setup.Turnover > 0 {
		r.AllowChanges()
		newSteward(r).rest()
	}
}

// ledUntil is when a member ceased to lead; 0: it never did.
type ledUntil int64

func ledUntilOf(p *cluster.Process) *int64 { return (*int64)(cluster.Local[ledUntil](p)) }

func noteLeading(p *cluster.Process, now node.Standing) {
	if p.Role == node.Leader && now.Role != node.Leader {
		*ledUntilOf(p) = p.Seat.Cluster.Now()
	}
}
