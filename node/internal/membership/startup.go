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

// claimTicks is the delay between two requests of a learner for its own promotion. The leader
// rejects them while the learner lags.
const claimTicks = 5

// Startup makes a member ready for clients, once per run, and then calls Ports.Joined. It does
// nothing if that port is nil.
//
// The member publishes its name and client URLs, which requires a quorum. It then waits for the
// cluster version, from which clients infer the supported features, and for a secret token signing
// key (see TokenKeys). Afterwards a learner requests its own promotion if Config.ClaimVote is set.
type Startup struct {
	core.NopTask
	env     *core.Env
	ports   *Ports
	propose func(rank core.Rank, request *pb.InternalRaftRequest, done func(core.Applied, error))
	change  func(c Change, done func(core.Applied, error))

	asked bool // a request is in flight

	// The completed steps.
	published bool
	joined    bool
	votes     bool

	claims int // promotion requests so far
	pause  int // ticks until the next one
}

// NewStartup returns the task that makes a member ready for clients.
func NewStartup(c *core.Env, ports *Ports, p core.Proposer, ch *Changes) *Startup {
	return &Startup{env: c, ports: ports, propose: p.Propose, change: ch.Request}
}

// Published reports whether the member has published itself in this run, so that its state is
// recent.
func (j *Startup) Published() bool { return j.published }

// Pending reports whether the member has yet to join. Until then its state may be far behind.
func (j *Startup) Pending() bool { return j.ports.Joined != nil && !j.joined }

// BeginTerm publishes the member without waiting for the first tick.
func (j *Startup) BeginTerm(uint64) { j.publish() }

// Tick sends or retries the request of the current step.
func (j *Startup) Tick(port.Instant) {
	j.publish()
	j.claimVote()
}

// AfterApply calls Ports.Joined at the end of the turn in which the member becomes ready.
func (j *Startup) AfterApply(uint64) {
	if !j.published || j.joined {
		return
	}
	v := j.env.Machine().Published()
	if v.ClusterVersion() != "" && !hasRestoredKey(v) && !j.env.ShadowPending() {
		j.joined = true
		j.env.Later(j.ports.Joined)
	}
}

var markPublishesAgain = mark.Rare("a member's name and URLs are not published, or nobody knows")

// publish proposes the member's name and client URLs, unless that is done or in flight.
func (j *Startup) publish() {
	if !j.Pending() || j.published || j.asked {
		return
	}
	request := &pb.InternalRaftRequest{
		ClusterMemberAttrSet: &membershippb.ClusterMemberAttrSetRequest{
			Member_ID: uint64(j.env.ID()),
			MemberAttributes: &membershippb.Attributes{
				Name:       j.env.Config().Name,
				ClientUrls: j.env.Config().ClientURLs,
			},
		},
	}
	statemachine.Itself.Sign(request)
	j.asked = true
	j.propose(core.InternalRank, request, func(_ core.Applied, err error) {
		switch {
		case errors.Is(err, core.ErrStopped), errors.Is(err, core.ErrElsewhere):
			// The member is stopping or removed, so the request is not retried.
		case err != nil:
			markPublishesAgain.Hit()
			j.asked = false
			j.env.Log(port.Warn, "failed to publish local member to cluster",
				"local-member-id", j.env.ID(), "error", err)
		default:
			j.asked = false
			j.published = true
			j.env.RequestTurn()
			j.env.Log(port.Info, "published local member to cluster",
				"local-member-id", j.env.ID(), "client-urls", j.env.Config().ClientURLs)
		}
	})
}

var markClaimsAgain = mark.Rare("a repaired member asks for its vote, and does not get it yet")

// claimVote requests the promotion of a learner that has replaced a voter, once it serves clients.
func (j *Startup) claimVote() {
	if !j.env.Config().ClaimVote || !j.joined || j.votes || j.asked ||
		j.env.Stopping() || j.env.Err() != nil {
		return
	}
	j.pause--
	if j.pause > 0 || j.ports.Serves != nil && !j.ports.Serves() {
		return
	}
	claim := Change{
		MemberChange: statemachine.MemberChange{
			Kind:   statemachine.Promote,
			Member: statemachine.MemberInfo{ID: uint64(j.env.ID())},
			By:     statemachine.Itself,
		},
		Strict: j.env.Config().StrictReconfig,
	}
	j.asked = true
	j.claims++
	j.pause = claimTicks
	j.change(claim, func(_ core.Applied, err error) {
		j.asked = false
		j.votes = err == nil || errors.Is(err, rpctypes.ErrGRPCMemberNotLearner)
		markClaimsAgain.HitIf(!j.votes)
		if !j.votes && j.claims&(j.claims-1) == 0 { // log at powers of two only
			j.env.Log(port.Info, "this member was repaired, and is not a voting member yet",
				"error", err)
		}
	})
}
