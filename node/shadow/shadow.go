package shadow

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/state"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// ErrFollowFlag is wrapped by the error that halts a member whose flags do not match its cluster.
var ErrFollowFlag = errors.New("the --follow setting does not match this cluster")

// Config are the ports that a member of a shadow needs. All are required, and so are
// Ports.WallClock, Ports.Joined and Ports.TokenKey of package node.
type Config struct {
	Source port.Source
	// Endpoints are the client URLs of the source's members.
	Endpoints []string
	// Lane reads the source's snapshots, and computes hashes.
	Lane port.Lane
}

// Status is the status of one member of a shadow. statemachine.Following has the replicated
// status.
type Status struct {
	Phase logentry.Phase
	// Stopped is set if the shadow has stopped following.
	Stopped bool
	// TermOffset is statemachine.Following.TermOffset.
	TermOffset uint64
	// SourceRevision is the highest revision that the source has reported to this member, or 0.
	SourceRevision int64
	// Behind is the time since this member was last known to be up to date with the source. It
	// grows while the source is unreachable.
	Behind time.Duration
	// Problem is the error of this member's last request to the source, or empty if it succeeded.
	Problem string
	// Endpoints is this member's --follow setting, with commas between the URLs.
	Endpoints string
}

// Ports are the ports of a shadow.
type Ports struct {
	// Follow is nil unless the member was started as part of a shadow cluster.
	Follow    *Config
	WallClock port.WallClock
	TokenKey  func() string
}

// startup reports the member's progress in joining its own cluster.
type startup interface {
	// Published reports whether the member has committed an entry in this run.
	Published() bool
	// Pending reports whether the member has yet to serve clients.
	Pending() bool
}

// Shadow is the task that follows the source. It checks the member's flags, and drives a
// shadow.Fence at every member and a shadow.Leader at the leader.
type Shadow struct {
	env     *core.Env
	ports   *Ports
	views   *state.Views
	startup startup
	// propose is core.Proposer.ProposeInTerm.
	propose func(*pb.InternalRaftRequest, func(core.Applied, error))

	leader    *Leader // nil unless this member leads a shadow
	fence     *Fence  // nil until the cluster follows
	proposing bool    // a proposal of FollowBegin is in flight

	loggedPhase logentry.Phase // the phase that was logged last
	loggedStop  bool           // the stop was logged
}

// New returns the task that replicates the source cluster.
func New(
	env *core.Env, ports *Ports, views *state.Views, p core.Proposer, startup startup,
) *Shadow {
	return &Shadow{env: env, ports: ports, views: views, propose: p.ProposeInTerm, startup: startup}
}

// BeginTerm ends the replication of the previous term.
func (s *Shadow) BeginTerm(uint64) { s.endTerm() }

// Stop ends the replication and the fence.
func (s *Shadow) Stop() {
	s.endTerm()
	if s.fence != nil {
		s.fence.End()
	}
}

// Tick checks the flags and ticks the fence. At the leader it starts or continues the replication.
func (s *Shadow) Tick(port.Instant) {
	phase := s.env.Machine().Phase()
	if s.ports.Follow == nil && !phase.Follows() || s.env.Stopping() || s.env.Err() != nil {
		return
	}
	// The state may be stale until the member has published itself.
	if s.startup.Published() {
		s.logChanges()
		if err := s.checkFlags(); err != nil {
			s.env.Halt(err)
			return
		}
	}
	if s.fence == nil && s.ports.Follow != nil && phase.Follows() {
		s.fence = NewFence(s.followArgs())
	}
	if s.fence != nil && s.startup.Published() {
		s.fence.Tick()
	}
	switch {
	case s.ports.Follow == nil || !s.env.IsLeader() || !s.env.AppliedOwnTerm():
	case phase == logentry.NoShadow && !s.proposing:
		s.proposing = true
		first := logentry.Follow{Kind: logentry.FollowBegin}
		first.Source.Endpoints = s.ports.Follow.Endpoints
		s.propose(first.Request(), func(core.Applied, error) { s.proposing = false })
	case s.leader == nil && phase.Follows():
		s.leader = NewLeader(s.followArgs())
		fallthrough
	case s.leader != nil:
		s.leader.Tick()
	}
}

func (s *Shadow) endTerm() {
	if s.leader != nil {
		s.leader.End()
		s.leader = nil
	}
}

// checkFlags returns an error if the --follow flag contradicts the replicated state. Clients would
// otherwise mistake a shadow for an ordinary cluster, or the reverse.
func (s *Shadow) checkFlags() error {
	v := s.env.Machine().Published()
	switch {
	case s.ports.Follow == nil:
		return fmt.Errorf("%w: it is a shadow. Start this member with --follow=%s; to stop "+
			"following, run `detcdctl follow promote`",
			ErrFollowFlag, strings.Join(v.Following().Source.Endpoints, ","))
	case v.Following().Phase == logentry.NoShadow && !v.Empty():
		return fmt.Errorf("%w: it has data of its own, which is untouched. Remove the flag, or "+
			"give all members empty data directories", ErrFollowFlag)
	}
	return nil
}

// logChanges logs a new phase, and a stop of the replication.
func (s *Shadow) logChanges() {
	f := s.env.Machine().Following()
	if f.Phase != s.loggedPhase {
		s.loggedPhase = f.Phase
		s.env.Log(port.Info, "shadow phase changed",
			"phase", f.Phase, "revision", s.env.Machine().Revision())
	}
	if f.Stopped != "" && !s.loggedStop {
		s.loggedStop = true
		s.env.Log(port.Error, "the shadow has stopped following, and keeps its data. To follow "+
			"again, start all its members with empty data directories", "why", f.Stopped)
	}
}

// followArgs returns the arguments of shadow.NewLeader and shadow.NewFence.
func (s *Shadow) followArgs() (Options, Host) {
	ports := s.ports.Follow
	limits := &s.env.Config().Limits
	options := Options{
		Endpoints:    ports.Endpoints,
		PollInterval: limits.FollowInterval,
		PieceBytes:   limits.FollowBytes,
		Compare:      cmp.Or(s.env.Config().FollowCompare, 10*time.Minute),
		Backlog:      limits.FollowBacklog,
	}
	host := Host{
		Source:   ports.Source,
		Lane:     ports.Lane,
		Logger:   s.env.Logger(),
		TokenKey: s.ports.TokenKey,
		Now:      s.env.Now,
		UnixMs:   func() int64 { return s.ports.WallClock.Date().UnixMilli() },
		Acquire:  s.views.AcquireView,
		Fence:    s.fence,
		View:     func() *statemachine.View { return s.env.Machine().Published() },
		Propose: func(r *logentry.Follow, done func(error)) {
			s.propose(r.Request(), func(_ core.Applied, err error) { done(err) })
		},
	}
	return options, host
}
