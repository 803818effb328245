package membership

import (
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// Startup is the duty to make a member ready for clients, once in each run. Ports.Joined switches
// it on, and is told of its end.
//
// The member publishes its name and client URLs, which takes a quorum. It waits for the cluster
// version, by which clients decide what they can do, and for a key for tokens that nobody else can
// make (tokenKeys). Once it has joined, a learner asks for its vote if Config.ClaimVote says so.
type Startup struct {
	env   *core.Env
	ports *Ports
	core.NopTask
	propose func(rank core.Rank, request *pb.InternalRaftRequest, done func(core.Applied, error))
	change  func(c Change, done func(core.Applied, error))
	asked   bool // a request is under way
	// published, joined and votes are the steps that are done.
	published, joined, votes bool
	claims, pause            int // how often the vote was asked for; ticks until the next time
}

// NewStartup returns the task that makes a member ready for clients.
func NewStartup(c *core.Env, ports *Ports, p core.Proposer, ch *Changes) *Startup {
	return &Startup{env: c, ports: ports, propose: p.Propose, change: ch.Request}
}

// Published reports whether the member has published itself in this run, so that its state is
// recent.
func (j *Startup) Published() bool { return j.published }

// claimTicks is the pause between two claims of a vote. The leader refuses while a learner lags.
const claimTicks = 5

// Pending says that the member has yet to join. Until then its state may be far behind.
func (j *Startup) Pending() bool { return j.ports.Joined != nil && !j.joined }

// BeginTerm spares a start the wait for its first tick.
func (j *Startup) BeginTerm(uint64) { j.publish() }

func (j *Startup) Tick(port.Instant) {
	j.publish()
	j.claimVote()
}

func (j *Startup) AfterApply(uint64) {
	if !j.published || j.joined {
		return
	}
	if v := j.env.Machine().Published(); v.ClusterVersion() != "" && !hasRestoredKey(v) &&
		!j.env.ShadowPending() {
		j.joined = true
		j.env.Later(j.ports.Joined)
	}
}

var markPublishesAgain = mark.Rare("a member's name and URLs are not published, or nobody knows")

func (j *Startup) publish() {
	if !j.Pending() || j.published || j.asked {
		return
	}
	request := &pb.InternalRaftRequest{ClusterMemberAttrSet: &membershippb.ClusterMemberAttrSetRequest{
		Member_ID:        uint64(j.env.ID()),
		MemberAttributes: &membershippb.Attributes{Name: j.env.Config().Name, ClientUrls: j.env.Config().ClientURLs},
	}}
	statemachine.Itself.Sign(request)
	j.asked = true
	j.propose(core.InternalRank, request, func(_ core.Applied, err error) {
		switch {
		case errors.Is(err, core.ErrStopped), errors.Is(err, core.ErrElsewhere): // it is not asked for again
		case err != nil:
			markPublishesAgain.Hit()
			j.asked = false
			j.env.Log(port.Warn, "failed to publish local member to cluster",
				"local-member-id", j.env.ID(), "error", err)
		default:
			j.asked, j.published = false, true
			j.env.RequestTurn()
			j.env.Log(port.Info, "published local member to cluster",
				"local-member-id", j.env.ID(), "client-urls", j.env.Config().ClientURLs)
		}
	})
}

var markClaimsAgain = mark.Rare("a repaired member asks for its vote, and does not get it yet")

func (j *Startup) claimVote() {
	if !j.env.Config().ClaimVote || !j.joined || j.votes || j.asked || j.env.Stopping() || j.env.Err() != nil {
		return
	}
	if j.pause--; j.pause > 0 || j.ports.Serves != nil && !j.ports.Serves() {
		return
	}
	self := statemachine.MemberInfo{ID: uint64(j.env.ID())}
	claim := statemachine.MemberChange{Kind: statemachine.Promote, Member: self, By: statemachine.Itself}
	j.asked, j.claims, j.pause = true, j.claims+1, claimTicks
	j.change(Change{MemberChange: claim, Strict: j.env.Config().StrictReconfig}, func(_ core.Applied, err error) {
		j.asked, j.votes = false, err == nil || errors.Is(err, rpctypes.ErrGRPCMemberNotLearner)
		markClaimsAgain.HitIf(!j.votes)
		if !j.votes && j.claims&(j.claims-1) == 0 { // ever more seldom
			j.env.Log(port.Info, "this member was repaired, and is not a voting member yet",
				"error", err)
		}
	})
}
