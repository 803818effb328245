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

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/request"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault/damage"
	"github.com/detcd/detcd/sim/report/story"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
	"github.com/detcd/detcd/statemachine/logentry"
)

// membershipOperator ("steward" in plans) adds, promotes, updates and removes voters and learners
// during the fault phase. It seldom makes a change that would leave too few intact voters.
type membershipOperator struct {
	client.Connection
	actors   *Actors
	urlCount int // peer URLs created so far
	// secondConn belongs to a second, independent operator.
	secondConn client.Connection
	// urlRNG draws whether a new member reuses a removed member's URLs.
	urlRNG *prng.Source
	// followsPlan is set if a plan dictates the requests.
	followsPlan bool
	grown       bool
}

const (
	// MembershipOperatorID is the membership operator's client id.
	MembershipOperatorID = 9000
	// maxMembers limits the cluster's growth. One that starts larger may gain one member.
	maxMembers = 6
	// movedURLPrefix starts the URLs of MemberUpdate requests. Each URL is for one member only.
	movedURLPrefix = "http://moved"
)

func newMembershipOperator(a *Actors) *membershipOperator {
	mo := &membershipOperator{Connection: client.Connection{Run: a.Clients, ID: MembershipOperatorID, Rand: a.World.Stream("steward")}, actors: a,
		urlRNG: a.World.Stream("old places")}
	mo.secondConn = client.Connection{Run: a.Clients, ID: MembershipOperatorID + 2, Rand: a.World.Stream("another steward")}
	mo.Part, mo.secondConn.Part = a.Part, a.Part
	a.ActAs(&mo.Connection, "steward", client.RootUser, client.RootUser, client.StaffUser)
	a.ActAs(&mo.secondConn, "another steward", client.RootUser, client.RootUser, client.StaffUser)
	return mo
}

func (mo *membershipOperator) scheduleNext() {
	mo.scheduleWithin(2 * mo.Run.Setup.MembershipChangeInterval)
}

// retrySoon schedules another change after one was refused or failed.
func (mo *membershipOperator) retrySoon() {
	mo.scheduleWithin(min(2*mo.Run.Setup.MembershipChangeInterval, 2*time.Second))
}

func (mo *membershipOperator) scheduleWithin(maxDelay time.Duration) {
	if mo.followsPlan {
		return
	}
	if mo.growing() {
		maxDelay = min(maxDelay, time.Second)
	}
	mo.Run.World.After(mo.Rand.Duration(0, maxDelay), world.Client, func() {
		if !mo.Run.Healed {
			mo.act()
		}
	})
}

// growing reports whether a cluster that began with one member has yet to reach its size.
func (mo *membershipOperator) growing() bool {
	mo.grown = mo.grown || len(mo.Run.Voters()) >= mo.Run.Setup.GrowTo
	return !mo.grown
}

// act makes one change, to a current or former member.
func (mo *membershipOperator) act() {
	mo.SwitchEndpoint()
	if mo.Rand.Permille(60) {
		mo.moveLeader()
		return
	}
	members := mo.Run.Members
	if len(members) == 0 {
		mo.scheduleNext()
		return
	}
	member := members[mo.Rand.Intn(len(members))]
	learner := member
	for _, m := range members {
		if m.Learner {
			learner = m
		}
	}
	if mo.growing() && learner.Learner {
		mo.send(&pb.MemberPromoteRequest{ID: learner.ID})
		return
	}
	if mo.growing() {
		mo.send(&pb.MemberAddRequest{PeerURLs: mo.drawPeerURLs(), IsLearner: mo.Rand.Permille(600)})
		return
	}
	if mo.Rand.Permille(50) {
		member = members[0]
		// The id may be that of a removed member.
		member.ID = uint64(mo.Run.Replicas[mo.Rand.Intn(len(mo.Run.Replicas))].Peer.ID)
	}
	grow := 4
	if len(members) >= max(maxMembers, mo.Run.Setup.Members+1) {
		grow = 0
	}
	shrink := 4
	if len(mo.Run.Voters()) <= 3 {
		shrink = 2 // most faults need three voters
	}
	switch mo.Rand.Weighted([]int{grow, grow, 5, shrink, 1}) {
	case 0, 1:
		mo.send(&pb.MemberAddRequest{PeerURLs: mo.drawPeerURLs(), IsLearner: mo.Rand.Permille(600)})
	case 2:
		mo.send(&pb.MemberPromoteRequest{ID: learner.ID})
	case 3:
		mo.send(&pb.MemberRemoveRequest{ID: member.ID})
	case 4:
		moved := fmt.Sprintf("%s%d.simulated:2380", movedURLPrefix, mo.Run.Now())
		mo.send(&pb.MemberUpdateRequest{ID: member.ID, PeerURLs: []string{moved}})
	}
}

// send requests a membership change.
func (mo *membershipOperator) send(request proto.Message) {
	switch r := request.(type) {
	case *pb.MemberAddRequest:
		added := func(a *pb.MemberAddResponse) uint64 { return a.GetMember().GetID() }
		requestChange(mo, r, added, !r.IsLearner, r.IsLearner)
	case *pb.MemberPromoteRequest:
		promoted := func(*pb.MemberPromoteResponse) uint64 { return r.ID }
		requestChange(mo, r, promoted, true, false)
	case *pb.MemberRemoveRequest:
		removed := func(*pb.MemberRemoveResponse) uint64 { return r.ID }
		requestChange(mo, r, removed, false, false)
	case *pb.MemberUpdateRequest:
		requestChange(mo, r, func(*pb.MemberUpdateResponse) uint64 { return 0 }, false, false)
	}
}

// drawPeerURLs returns the next new member's URLs, often those of a removed member.
func (mo *membershipOperator) drawPeerURLs() []string {
	var freeURLs [][]string
	for _, o := range mo.Run.Replicas {
		if urls := o.Peer.PeerURLs; o.Removed && !slices.ContainsFunc(mo.Run.Members, func(m logentry.MemberInfo) bool { return slices.Equal(m.PeerURLs, urls) }) {
			freeURLs = append(freeURLs, urls)
		}
	}
	if n := len(freeURLs); n > 0 && mo.urlRNG.Permille(500) {
		return freeURLs[mo.urlRNG.Intn(n)]
	}
	mo.urlCount++
	return []string{"http://spot" + strconv.Itoa(mo.urlCount) + ".simulated:2380"}
}

// requestChange requests a membership change, if the ledger draws it. On success, the member
// that memberID returns must have the role given by isVoter and isLearner, or be removed if both
// are false. An id of 0 skips that check.
func requestChange[Resp any](mo *membershipOperator, r proto.Message, memberID func(Resp) uint64, isVoter, isLearner bool) {
	run := mo.Run
	endChange, drawn := run.Damage.BeginChange(r)
	if !drawn {
		mo.retrySoon()
		return
	}
	run.Story.Say("the membership operator sends to %s: %T %v", mo.At.Name, r, r)
	mo.Invoke(run.Setup.RequestTimeout()+time.Second, r, func(reply client.Reply) {
		resp, ok := reply.Value.(Resp)
		if err, _ := reply.Value.(error); ok || reply.Refused || reply.Entry != 0 ||
			request.CertainlyNotApplied(err) {
			endChange()
		}
		if index := reply.Entry; ok {
			run.Story.Say("the membership operator receives: %v, from entry %d", resp, index)
			run.Counts.Changes++
			checkCommitDurable(mo.At, index)
			if id := memberID(resp); id != 0 {
				run.Violated(run.Checks.Changes.Acknowledged(id, index, isVoter, isLearner, run.Memberships.At(index)))
			}
		} else {
			run.Story.Say("the membership change fails: %v", reply.Value)
		}
		if problem := mo.checkRepeatedChange(r, reply); problem != "" {
			run.Failf("a change of the members that is asked for again does nothing more", "%v returns %v: %s",
				story.Text{Message: r}, client.OutcomeText(reply), problem)
		}
		switch {
		case !mo.followsPlan && mo.actors.shouldRepeat():
			mo.SwitchEndpoint()
			mo.send(r)
		case ok:
			mo.scheduleNext()
		default:
			mo.retrySoon()
		}
	})
}

// checkCommitDurable checks a member that has answered a change. The operator may now stop a
// removed member, so this one must still know of the change after a power loss.
func checkCommitDurable(s *cluster.Replica, index uint64) {
	if s.Process == nil || s.Removed || damage.Damaged(s) {
		return
	}
	if durable := s.Process.Member.Progress().Durable.Commit; durable < index {
		s.Cluster.Failf("an answered membership change outlasts a power loss",
			"%s has answered entry %d, but its durable commit index is %d", s.Name, index, durable)
	}
}

// checkRepeatedChange describes a wrong reply to a change that was already made, or returns "".
func (mo *membershipOperator) checkRepeatedChange(request proto.Message, reply client.Reply) string {
	before := mo.Run.Memberships.At(max(reply.Entry, 1) - 1)
	switch r := request.(type) {
	case *pb.MemberPromoteRequest:
		if client.Is[*pb.MemberPromoteResponse](reply.Value) && !slices.Contains(before.Learners, r.ID) {
			return "it was not a learner"
		}
	case *pb.MemberRemoveRequest:
		if client.Is[*pb.MemberRemoveResponse](reply.Value) && !before.Has(r.ID) {
			return "it was not a member"
		}
	case *pb.MemberAddRequest:
		added, _ := reply.Value.(*pb.MemberAddResponse)
		if slices.ContainsFunc(added.GetMembers(), func(m *pb.Member) bool {
			return m.ID != added.GetMember().GetID() && slices.Equal(m.PeerURLs, r.PeerURLs)
		}) {
			return "another member has these URLs"
		}
	case *pb.MemberUpdateRequest:
		if client.HasMessage(reply.Value, rpctypes.ErrPeerURLExist.Error()) && strings.HasPrefix(r.PeerURLs[0], movedURLPrefix) {
			return "no other member has these URLs"
		}
	}
	return ""
}

// moveLeader requests a leadership transfer. Usually a second operator concurrently requests one
// with its own target, and a request whose target does not lead must fail.
func (mo *membershipOperator) moveLeader() {
	if l := mo.Run.Leader(); l != nil {
		mo.At = l
	}
	voters := mo.Run.Voters()
	if len(voters) == 0 || mo.secondConn.Rand.Permille(200) {
		// The target may be ineligible, such as a learner or a removed member.
		mo.requestTransfer(&mo.Connection, mo.Run.Replicas[mo.Rand.Intn(len(mo.Run.Replicas))], mo.scheduleNext)
		return
	}
	mo.secondConn.At = mo.At
	mo.requestTransfer(&mo.Connection, voters[mo.Rand.Intn(len(voters))], mo.scheduleNext)
	mo.requestTransfer(&mo.secondConn, voters[mo.secondConn.Rand.Intn(len(voters))], func() {})
}

// requestTransfer calls MoveLeader, and checks that the target has led if the call succeeds.
func (mo *membershipOperator) requestTransfer(c *client.Connection, to *cluster.Replica, done func()) {
	requestedAt, starts := mo.Run.Now(), to.Starts
	c.Invoke(5*time.Second, &pb.MoveLeaderRequest{TargetID: uint64(to.Peer.ID)}, func(reply client.Reply) {
		if _, ok := reply.Value.(*pb.MoveLeaderResponse); ok && to.Starts == starts && !hasLedSince(to, requestedAt) {
			mo.Run.Failf("what an administrator is told is so", "the leadership transfer to %s succeeded, but it has not led since", to.Name)
		}
		done()
	})
}

// hasLedSince reports whether the member may have led at any time since the given one.
func hasLedSince(s *cluster.Replica, since int64) bool {
	return s.Process == nil || s.Process.Role == core.Leader || *ledUntilOf(s.Process) >= since
}

func startMembershipChanges(a *Actors) {
	if a.Setup.MembershipChangeInterval > 0 {
		a.AllowChanges()
		newMembershipOperator(a).scheduleNext()
	}
}

// ledUntil is when a process last stepped down as leader, or 0.
type ledUntil int64

func ledUntilOf(p *cluster.Process) *int64 { return (*int64)(cluster.Local[ledUntil](p)) }

func recordStepDown(p *cluster.Process, next core.RaftState) {
	if p.Role == core.Leader && next.Role != core.Leader {
		*ledUntilOf(p) = p.Replica.Cluster.Now()
	}
}
