package shadow

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/follow"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/state"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// FollowPorts are what a member of a shadow needs. All are required, and so are Ports.Calendar,
// Ports.Joined and Ports.TokenKey.
type FollowPorts struct {
	Source port.Source
	// Endpoints are the client URLs of the source's members.
	Endpoints []string
	// Lane reads the source's snapshots, and hashes.
	Lane port.Lane
}

// FollowStatus is how a member of a shadow stands. statemachine.Following has what all members
// share.
type FollowStatus struct {
	Phase statemachine.Phase
	// Stopped says that the shadow follows no more.
	Stopped bool
	// TermOffset is statemachine.Following's.
	TermOffset uint64
	// SourceRevision is the highest that the source has told this member; 0: none.
	SourceRevision int64
	// Behind is how long ago the source was last known to have nothing that this member lacks. It
	// grows while the source can't be asked.
	Behind time.Duration
	// Problem is why this member's last question to the source has failed; empty: it has not.
	Problem string
}

// ErrFollowFlag is what errors.Is finds where a member ends as its flags do not fit its cluster.
var ErrFollowFlag = errors.New("the --follow setting does not match this cluster")

// Shadow is the duty to follow another cluster: follow/DESIGN.md. The leader's work is
// in package follow.
type Shadow struct {
	env     *core.Env
	ports   *Ports
	views   *state.Views
	joining startup
	propose func(*pb.InternalRaftRequest, func(core.Applied, error))

	leader *follow.Leader // nil unless this member leads a shadow
	fence  *follow.Fence  // nil until the cluster follows
	asked  bool           // the request that begins it is on its way
	// told is the phase and the reason for a stop that were last logged.
	told        statemachine.Phase
	toldStopped bool
}

// Ports are the ports of a shadow.
type Ports struct {
	// Follow is nil unless the member was started as part of a shadow cluster.
	Follow   *FollowPorts
	Calendar port.Calendar
	TokenKey func() string
}

// startup is how far the member has come in joining its own cluster.
type startup interface {
	// Published reports that the member has committed an entry in this run.
	Published() bool
	// Pending reports that the member does not serve clients yet.
	Pending() bool
}

// New returns the task that replicates the source cluster.
func New(c *core.Env, ports *Ports, v *state.Views, p core.Proposer, j startup) *Shadow {
	return &Shadow{env: c, ports: ports, views: v, propose: p.ProposeInTerm, joining: j}
}

func (s *Shadow) BeginTerm(uint64) { s.endTerm() }

func (s *Shadow) Stop() {
	s.endTerm()
	if s.fence != nil {
		s.fence.End()
	}
}

func (s *Shadow) endTerm() {
	if s.leader != nil {
		s.leader.End()
		s.leader = nil
	}
}

func (s *Shadow) Tick(port.Instant) {
	phase := s.env.Machine().Phase()
	if s.ports.Follow == nil && !phase.Follows() || s.env.Stopping() || s.env.Err() != nil {
		return
	}
	// Until then the state may be an old one.
	if s.joining.Published() {
		s.tell()
		if err := s.misfit(); err != nil {
			s.env.Halt(err)
			return
		}
	}
	if s.fence == nil && s.ports.Follow != nil && phase.Follows() {
		s.fence = follow.NewFence(s.wiring())
	}
	if s.fence != nil && s.joining.Published() {
		s.fence.Tick()
	}
	switch {
	case s.ports.Follow == nil || !s.env.IsLeader() || !s.env.AppliedOwnTerm():
	case phase == statemachine.NoShadow && !s.asked && s.env.Machine().Format() >= format.Shadows:
		s.asked = true
		first := statemachine.Follow{Kind: statemachine.FollowBegin}
		first.Source.Endpoints = s.ports.Follow.Endpoints
		s.propose(first.Request(), func(core.Applied, error) { s.asked = false })
	case s.leader == nil && phase.Follows():
		s.leader = follow.New(s.wiring())
		fallthrough
	case s.leader != nil:
		s.leader.Tick()
	}
}

// misfit refuses a member that would let clients take its cluster for what it is not.
func (s *Shadow) misfit() error {
	switch v := s.env.Machine().Published(); {
	case s.ports.Follow == nil:
		return fmt.Errorf("%w: it is a shadow. Start this member with --follow=%s; to stop "+
			"following, run `detcdctl follow promote`",
			ErrFollowFlag, strings.Join(v.Following().Source.Endpoints, ","))
	case v.Following().Phase == statemachine.NoShadow && !v.Empty():
		return fmt.Errorf("%w: it has data of its own, which is untouched. Remove the flag, or "+
			"give all members empty data directories", ErrFollowFlag)
	}
	return nil
}

// tell logs what has changed.
func (s *Shadow) tell() {
	f := s.env.Machine().Following()
	if f.Phase != s.told {
		s.told = f.Phase
		s.env.Log(port.Info, "shadow phase changed", "phase", f.Phase, "revision",
			s.env.Machine().Revision())
	}
	if f.Stopped != "" && !s.toldStopped {
		s.toldStopped = true
		s.env.Log(port.Error, "the shadow has stopped following, and keeps its data. To follow "+
			"again, start all its members with empty data directories", "why", f.Stopped)
	}
}

func (s *Shadow) wiring() (follow.Options, follow.Host) {
	ports, limits := s.ports.Follow, &s.env.Config().Limits
	return follow.Options{
			Endpoints: ports.Endpoints, Look: limits.FollowInterval, PieceBytes: limits.FollowBytes,
			Compare: cmp.Or(s.env.Config().FollowCompare, 10*time.Minute), Backlog: limits.FollowBacklog,
		}, follow.Host{
			Source: ports.Source, Lane: ports.Lane, Logger: s.env.Logger(), TokenKey: s.ports.TokenKey,
			Now: s.env.Now, UnixMs: func() int64 { return s.ports.Calendar.Date().UnixMilli() }, Acquire: s.views.AcquireView, Fence: s.fence,
			View: func() *statemachine.View { return s.env.Machine().Published() },
			Propose: func(r *statemachine.Follow, done func(error)) {
				s.propose(r.Request(), func(_ core.Applied, err error) { done(err) })
			},
		}
}
