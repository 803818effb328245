package statemachine

import (
	"bytes"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/mark"
)

// This file applies requests to a shadow, except for changes of keys (followchanges.go). A
// promotion freezes the source by raising a CORRUPT alarm there. To thaw it is to clear that alarm.

func failedPrecondition(text string) error {
	return status.Error(codes.FailedPrecondition, "detcd: "+text)
}

var (
	// ErrOvertaken rejects a stale Follow, which was made for an earlier state.
	ErrOvertaken = failedPrecondition("the shadow's state has changed; check its status, and retry")
	// ErrNotEmpty rejects making a cluster with data a shadow.
	ErrNotEmpty = failedPrecondition("this cluster has data of its own, and only an empty one can follow")
	errNoShadow = failedPrecondition("this cluster is not a shadow: its members were not started with --follow")
	errPromoted = failedPrecondition("this cluster was promoted, and accepts writes; to roll back, use " +
		"`detcdutl export`")
	// ErrCopying rejects reads on a shadow whose initial copy is incomplete.
	ErrCopying = status.Error(codes.Unavailable,
		"detcd: this shadow is still copying its source; `detcdctl follow status` shows the "+
			"progress")
)

// Empty reports whether no client has stored anything.
func (v *View) Empty() bool { return isEmpty(v.stateHeader(), &v.tables) }

func isEmpty(h stateHeader, t *tables) bool {
	return h.rev == 1 && h.compacted < 0 && t.leases.Len()+t.users.Len()+t.roles.Len() == 0
}

var markStaleStep = mark.Rare("a request of a shadow's leader is stale, as the phase has changed")

// applyFollow applies a request to a shadow.
func (m *Machine) applyFollow(r *Follow) error {
	f := &m.following
	switch {
	case r.Kind == FollowBegin:
		return m.beginFollowing(r.Source)
	case f.Phase == NoShadow:
		return errNoShadow
	case r.Kind >= FollowRenew:
		return m.applyPromotionControl(r)
	case r.Kind >= FollowPromote:
		return m.applyOperatorCommand(r)
	case f.Phase == Promoted, f.Stopped != "" && r.Kind != FollowTurn && r.Kind != FollowTrouble:
		return ErrOvertaken
	}
	switch r.Kind {
	case FollowChanges:
		return m.followChanges(&r.Changes)
	case FollowCompact:
		_, err := m.compact(&pb.CompactionRequest{Revision: r.Revision})
		return err
	case FollowSurvey:
		f.Source = r.Source
	case FollowTrouble:
		f.Trouble = r.Text
	case FollowStop:
		m.stopFollowing(r.Text)
	default:
		return m.applyStepResult(r)
	}
	return nil
}

// applyStepResult applies a request that is valid only in the step in which it was made.
func (m *Machine) applyStepResult(r *Follow) error {
	f := &m.following
	// A report that the source has changed since the freeze is valid in any later step.
	sourceThawed := r.Kind == FollowTurn && r.To == Freezing && f.Phase > Freezing
	if r.Step != f.Step && !sourceThawed {
		markStaleStep.Hit()
		return ErrOvertaken
	}
	switch r.Kind {
	case FollowLeases:
		m.syncLeases(r.Leases)
	case FollowUsers:
		return m.syncUsers(&r.Auth)
	case FollowEqual:
		f.Equal = r.Revision
		f.EqualUnixMs = m.unixMs
		f.Compared = f.Phase == Freezing
		if m.storesPromotion() {
			f.Promotion.Dissent = r.Text
		}
	case FollowTurn:
		return m.transition(r.To, r.Revision)
	}
	return nil
}

func (m *Machine) beginFollowing(source Source) error {
	switch {
	case m.following.Phase != NoShadow:
		return ErrOvertaken
	case !isEmpty(m.stateHeader(), &m.tables):
		return ErrNotEmpty
	}
	m.following = Following{Phase: Copying, Source: source}
	return nil
}

// leaderTransitions lists the phases that the leader may enter from each phase.
var leaderTransitions = [Promoted][]Phase{
	Copying:   {Shadowing},
	Thawing:   {Shadowing},
	Freezing:  {Frozen},
	Frozen:    {Silent, Freezing},
	Silent:    {Frozen, Freezing},
	Confirmed: {Promoted, Frozen, Freezing},
}

func (m *Machine) transition(to Phase, revision int64) error {
	f := &m.following
	switch {
	case to == f.Phase:
		return nil
	case !slices.Contains(leaderTransitions[f.Phase], to):
		return ErrOvertaken
	case f.Phase == Freezing:
		if revision != m.Revision() || m.staged.Len() > 0 {
			return ErrOvertaken
		}
		f.Final = revision
	case f.Phase == Thawing:
		f.Source.Alarmed = false
	case to == Promoted:
		m.promote()
		return nil
	}
	f.enter(to)
	return nil
}

func (f *Following) enter(to Phase) {
	f.Phase = to
	f.Step = f.Step + 1
	f.Trouble = ""
}

var markShadowStops = mark.Rare("a shadow stops following")

// stopFollowing stops replication, and keeps the data. During a promotion it enters Thawing, as the
// source may be frozen.
func (m *Machine) stopFollowing(reason string) {
	markShadowStops.Hit()
	m.discardStaged()
	f := &m.following
	f.Stopped = reason
	f.Trouble = ""
	if f.Phase.Promoting() {
		f.enter(Thawing)
	}
}

// applyOperatorCommand applies an operator's request. Each may be repeated.
func (m *Machine) applyOperatorCommand(r *Follow) error {
	f := &m.following
	switch {
	case f.Phase == Promoted && r.Kind == FollowAbort:
		return errPromoted
	case f.Phase == Promoted:
	case f.Phase == Copying:
		return failedPrecondition(f.Obstacles()[0])
	case r.Kind == FollowAbort:
		f.enter(Thawing)
	case r.Kind == FollowForce:
		f.Final = m.Revision()
		f.Forced = true
		m.promote()
		m.SkipRevisions(r.Revision)
	case r.Kind == FollowPromote && !f.Phase.Promoting():
		if obstacles := f.Obstacles(); len(obstacles) > 0 {
			return failedPrecondition(strings.Join(obstacles, "; "))
		}
		m.beginPromotion(r.Revision)
	case r.Kind == FollowPromote:
		m.renewPromotion(r.Revision)
	case r.Kind == FollowConfirm && f.Phase != Confirmed:
		if f.Phase != Silent || r.Step != f.Step {
			return ErrOvertaken
		}
		f.enter(Confirmed)
	}
	return nil
}

const (
	// termMargin allows for elections at the source since the last poll.
	termMargin = 1000
	// UnknownTTL is the TTL in seconds of a lease that is known only from its keys.
	UnknownTTL = 60
)

// promote makes the cluster accept writes.
func (m *Machine) promote() {
	f := &m.following
	m.endFollowing()
	*f = Following{Phase: Promoted, Step: f.Step + 1, Final: f.Final, Forced: f.Forced,
		Equal: f.Equal, EqualUnixMs: f.EqualUnixMs, TermOffset: f.Source.Term + termMargin}
}

// endFollowing discards staged pieces, and gives every lease a TTL.
func (m *Machine) endFollowing() {
	m.discardStaged()
	for _, l := range m.leases.Rows() {
		if l.TTL == 0 {
			m.leases.Put(Lease{ID: l.ID, TTL: UnknownTTL})
		}
	}
}

// syncLeases stores leases, and removes those without a TTL. It keeps a lease that has keys, as
// their deletions are still to come.
func (m *Machine) syncLeases(leases []Lease) {
	for _, l := range leases {
		if l.TTL > 0 {
			m.leases.Put(Lease{ID: l.ID, TTL: l.TTL})
			continue
		}
		used := false
		m.leaseKeys.Ascend(leaseKey{lease: l.ID}, func(k leaseKey) bool {
			used = k.lease == l.ID
			return false
		})
		if !used {
			m.leases.Delete(l)
		}
	}
}

// syncUsers replaces all users and roles. Tokens stay valid if the password is unchanged.
func (m *Machine) syncUsers(a *ImportedAuth) error {
	revision := max(a.Revision, m.auth.revision+1)
	users, roles, err := authRows(a, revision)
	if err != nil {
		return failedPrecondition(err.Error())
	}
	for i, u := range users {
		if old, known := m.users.Get(u); known && bytes.Equal(old.hash, u.hash) {
			users[i].minRevision = old.minRevision
		}
	}
	m.users.Replace(users)
	m.roles.Replace(roles)
	m.auth.revision = revision
	switch {
	case a.Enabled && !m.auth.enabled:
		m.auth.enabled, m.auth.tokenKey = true, slices.Clone(a.TokenKey)
	case !a.Enabled && m.auth.enabled:
		m.auth.enabled = false
		m.auth.tokenKey = nil
		m.auth.minRevision = revision
	}
	m.following.Users = UsersMark{Enabled: a.Enabled, Revision: a.Revision}
	return nil
}
