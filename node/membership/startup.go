package membership

import (
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// Startup makes a member ready for clients, once per run, and then calls Ports.Joined. It does
// nothing if that port is nil.
//
// The member publishes its name and client URLs, which requires a quorum. It then waits for the
// cluster version, from which clients infer the supported features, and for its SigningKey. With
// authentication, a restored cluster waits for the format that retires its shared key. A new voter
// also waits until it counts towards the quorum, so that another member can be stopped once this
// one is healthy.
type Startup struct {
	core.NopTask
	env           *core.Env
	ports         *Ports
	propose       func(core.Priority, *pb.InternalRaftRequest, func(core.Applied, error))
	requestChange func(Change, func(core.Applied, error))
	signingKey    *SigningKey
	installing    func() bool // a snapshot is being received
	upgrading     func() bool // this leader is about to raise the format version

	inflight   bool // a request is in flight
	activating bool // the member's activation is applied, and its commit is not durable yet

	// The completed steps.
	published bool
	joined    bool
	promoted  bool

	reportedKey bool // the wait for a newer format is logged

	attempts int // promotion requests so far
	retryIn  int // ticks until the next one
}

// NewStartup returns the task that makes a member ready for clients.
func NewStartup(
	env *core.Env, ports *Ports, p core.Proposer, ch *Changes, key *SigningKey,
	installing, upgrading func() bool,
) *Startup {
	return &Startup{
		env: env, ports: ports, propose: p.Propose, requestChange: ch.Request, signingKey: key,
		installing: installing, upgrading: upgrading,
	}
}

// Published reports whether the member has published itself in this run, so that its state is
// recent.
func (s *Startup) Published() bool { return s.published }

// Pending reports whether the member has yet to join. Until then its state may be far behind.
func (s *Startup) Pending() bool { return s.ports.Joined != nil && !s.joined }

// Activated records that the member has applied its own activation. It is not ready until durable
// is called: a restart that lost the commit would make it a learner again, and only a member that
// may be gone by then could tell it otherwise.
func (s *Startup) Activated() (durable func()) {
	s.activating = true
	return func() { s.activating = false }
}

// BeginTerm publishes the member without waiting for the first tick.
func (s *Startup) BeginTerm(uint64) { s.maybePublish() }

// Tick sends or retries the request of the current step.
func (s *Startup) Tick(port.Instant) {
	s.maybePublish()
	s.maybeRequestPromotion()
}

// AfterApply calls Ports.Joined at the end of the turn in which the member becomes ready.
func (s *Startup) AfterApply(uint64) {
	if !s.published || s.joined {
		return
	}
	v := s.env.Machine().Published()
	self, _ := v.Member(uint64(s.env.ID()))
	switch {
	case self.Pending, s.activating:
	case v.ClusterVersion() == "", s.signingKey.Due(), s.env.ShadowPending():
	case v.HasRestoredTokenKey():
		if !s.reportedKey {
			s.reportedKey = true
			s.env.Log(port.Warn, "this restored cluster serves no clients while its data format "+
				"has a token key that is no secret: run this version of detcd on all members")
		}
	case len(v.TokenKey()) > 0 && s.upgrading(): // that would retire its first clients' tokens
	default:
		s.joined = true
		s.env.AfterTurn(s.ports.Joined)
	}
}

var markPublishFailed = mark.Rare(
	"publishing a member's name and URLs fails, or its outcome is unknown")

// maybePublish proposes the member's name and client URLs, unless that is done or in flight.
func (s *Startup) maybePublish() {
	if !s.Pending() || s.published || s.inflight {
		return
	}
	request := &pb.InternalRaftRequest{
		ClusterMemberAttrSet: &membershippb.ClusterMemberAttrSetRequest{
			Member_ID: uint64(s.env.ID()),
			MemberAttributes: &membershippb.Attributes{
				Name:       s.env.Config().Name,
				ClientUrls: s.env.Config().ClientURLs,
			},
		},
	}
	statemachine.MemberCaller.Sign(request)
	s.inflight = true
	s.propose(core.InternalPriority, request, func(_ core.Applied, err error) {
		switch {
		case errors.Is(err, core.ErrStopped), errors.Is(err, core.ErrNotProposable):
			// The member is stopping or removed, so the request is not retried.
		case err != nil:
			markPublishFailed.Hit()
			s.inflight = false
			if s.installing() {
				return // expected: no entry is applied during a transfer
			}
			s.env.Log(port.Warn, "failed to publish local member to cluster",
				"local-member-id", s.env.ID(), "error", err)
		default:
			s.inflight = false
			s.published = true
			s.env.RequestTurn()
			s.env.Log(port.Info, "published local member to cluster",
				"local-member-id", s.env.ID(), "client-urls", s.env.Config().ClientURLs)
		}
	})
}
