package statemachine

import (
	"bytes"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/logentry"
)

// This file applies requests to a shadow, except for changes of keys (shadowchanges.go). A
// promotion freezes the source by raising a CORRUPT alarm there. To thaw it is to clear that alarm.

func failedPrecondition(text string) error {
	return status.Error(codes.FailedPrecondition, "detcd: "+text)
}

var (
	// ErrStaleStep rejects a stale Follow, which was made for an earlier state.
	ErrStaleStep = failedPrecondition("the shadow's state has changed; check its status, and retry")
	// ErrNotEmpty rejects making a cluster with data a shadow.
	ErrNotEmpty = failedPrecondition("this cluster has data of its own, and only an empty one can follow")
	errNoShadow = failedPrecondition("this cluster is not a shadow: its members were not started with --follow")
	errPromoted = failedPrecondition("this cluster was promoted, and accepts writes; to roll back, use " +
		"`detcdutl export`")
	// ErrRootOnly rejects users without the root role while Following.RootOnly is set.
	ErrRootOnly = status.Error(codes.PermissionDenied, "detcd: this shadow serves only the root "+
		"role, as its users may be outdated: the source sends no snapshot, or may have a member "+
		"with etcd 3.4. Until the promotion, send this request to the source")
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
func (m *Machine) applyFollow(r *logentry.Follow) error {
	f := &m.following
	switch {
	case r.Kind == logentry.FollowBegin:
		return m.beginFollowing(r.Source)
	case f.Phase == logentry.NoShadow:
		return errNoShadow
	case r.Kind >= logentry.FollowRenew:
		return m.applyPromotionControl(r)
	case r.Kind >= logentry.FollowPromote:
		return m.applyOperatorCommand(r)
	case f.Phase == logentry.Promoted, f.Stopped != "" && r.Kind != logentry.FollowTransition &&
		r.Kind != logentry.FollowError:
		return ErrStaleStep
	}
	switch r.Kind {
	case logentry.FollowChanges:
		return m.followChanges(&r.Changes, r.Leases, r.Revision)
	case logentry.FollowCompact:
		_, err := m.compact(&pb.CompactionRequest{Revision: r.Revision})
		return err
	case logentry.FollowSurvey:
		f.Source = r.Source
	case logentry.FollowError:
		f.LastError = r.Text
	case logentry.FollowStop:
		m.stopFollowing(r.Text)
	default:
		return m.applyStepResult(r)
	}
	return nil
}

// applyStepResult applies a request that is valid only in the step in which it was made.
func (m *Machine) applyStepResult(r *logentry.Follow) error {
	f := &m.following
	// A report that the source has changed since the freeze is valid in any later step.
	sourceThawed := r.Kind == logentry.FollowTransition && r.To == logentry.Freezing &&
		f.Phase > logentry.Freezing
	if r.Step != f.Step && !sourceThawed {
		markStaleStep.Hit()
		return ErrStaleStep
	}
	switch r.Kind {
	case logentry.FollowLeases:
		m.syncLeases(r.Leases)
	case logentry.FollowUsers:
		return m.syncUsers(&r.Auth)
	case logentry.FollowEqual:
		f.Equal = r.Revision
		f.EqualUnixMs = m.unixMs
		f.Compared = f.Phase == logentry.Freezing
		if m.storesPromotion() {
			f.Promotion.Dissent = r.Text
		}
	case logentry.FollowTransition:
		return m.transition(r.To, r.Revision)
	}
	return nil
}

func (m *Machine) beginFollowing(source logentry.Source) error {
	switch {
	case m.following.Phase != logentry.NoShadow:
		return ErrStaleStep
	case !isEmpty(m.stateHeader(), &m.tables):
		return ErrNotEmpty
	}
	m.following = Following{Phase: logentry.Copying, Source: source}
	return nil
}

// leaderTransitions lists the phases that the leader may enter from each phase.
var leaderTransitions = [logentry.Promoted][]logentry.Phase{
	logentry.Copying:   {logentry.Shadowing},
	logentry.Thawing:   {logentry.Shadowing},
	logentry.Freezing:  {logentry.Frozen},
	logentry.Frozen:    {logentry.Silent, logentry.Freezing},
	logentry.Silent:    {logentry.Frozen, logentry.Freezing},
	logentry.Confirmed: {logentry.Promoted, logentry.Frozen, logentry.Freezing},
}

func (m *Machine) transition(to logentry.Phase, revision int64) error {
	f := &m.following
	switch {
	case to == f.Phase:
		return nil
	case !slices.Contains(leaderTransitions[f.Phase], to):
		return ErrStaleStep
	case f.Phase == logentry.Freezing:
		if revision != m.Revision() || m.staged.Len() > 0 {
			return ErrStaleStep
		}
		f.Final = revision
	case f.Phase == logentry.Thawing:
		f.Source.Alarmed = false
	case to == logentry.Promoted:
		m.promote()
		return nil
	}
	f.enter(to)
	return nil
}

func (f *Following) enter(to logentry.Phase) {
	f.Phase = to
	f.Step = f.Step + 1
	f.LastError = ""
}

var markShadowStops = mark.Rare("a shadow stops following")

// stopFollowing stops replication, and keeps the data. During a promotion it enters Thawing, as the
// source may be frozen.
func (m *Machine) stopFollowing(reason string) {
	markShadowStops.Hit()
	m.discardStaged()
	f := &m.following
	f.Stopped = reason
	f.LastError = ""
	if f.Phase.Promoting() {
		f.enter(logentry.Thawing)
	}
}

// applyOperatorCommand applies an operator's request. Each may be repeated.
func (m *Machine) applyOperatorCommand(r *logentry.Follow) error {
	f := &m.following
	switch {
	case f.Phase == logentry.Promoted && r.Kind == logentry.FollowAbort:
		return errPromoted
	case f.Phase == logentry.Promoted:
	case f.Phase == logentry.Copying:
		return failedPrecondition(f.Obstacles()[0])
	case r.Kind == logentry.FollowAbort:
		f.enter(logentry.Thawing)
	case r.Kind == logentry.FollowForce:
		f.Final = m.Revision()
		f.Forced = true
		m.promote()
		m.SkipRevisions(r.Revision)
	case r.Kind == logentry.FollowPromote && !f.Phase.Promoting():
		if obstacles := f.Obstacles(); len(obstacles) > 0 {
			return failedPrecondition(strings.Join(obstacles, "; "))
		}
		m.beginPromotion(r.Revision)
	case r.Kind == logentry.FollowPromote:
		m.renewPromotion(r.Revision)
	case r.Kind == logentry.FollowConfirm && f.Phase != logentry.Confirmed:
		if f.Phase != logentry.Silent || r.Step != f.Step {
			return ErrStaleStep
		}
		f.enter(logentry.Confirmed)
	}
	return nil
}

const (
	// termMargin allows for elections at the source since the last poll.
	termMargin = 1000
	// UnknownTTL is the TTL in seconds of a lease that is known only from its keys. From
	// format.GuardedShadows on, that takes a source that did not answer when its first key arrived.
	UnknownTTL = 60
)

// promote makes the cluster accept writes.
func (m *Machine) promote() {
	f := &m.following
	m.endFollowing()
	*f = Following{Phase: logentry.Promoted, Step: f.Step + 1, Final: f.Final, Forced: f.Forced,
		Equal: f.Equal, EqualUnixMs: f.EqualUnixMs, TermOffset: f.Source.Term + termMargin}
}

// endFollowing discards staged pieces, and gives every lease a TTL.
func (m *Machine) endFollowing() {
	m.discardStaged()
	for _, l := range m.leases.Rows() {
		if l.TTL == 0 {
			m.leases.Put(logentry.Lease{ID: l.ID, TTL: UnknownTTL})
		}
	}
}

// syncLeases stores leases, and removes those without a TTL. It keeps a lease that has keys, as
// their deletions are still to come.
func (m *Machine) syncLeases(leases []logentry.Lease) {
	for _, l := range leases {
		if l.TTL > 0 {
			m.leases.Put(logentry.Lease{ID: l.ID, TTL: l.TTL})
			continue
		}
		if !m.LeaseHasKeys(l.ID) {
			m.leases.Delete(l)
		}
	}
}

// LeaseHasKeys reports whether any key is attached to a lease.
func (t *tables) LeaseHasKeys(id int64) (found bool) {
	t.leaseKeys.Ascend(leaseKey{lease: id}, func(k leaseKey) bool {
		found = k.lease == id
		return false
	})
	return found
}

// setRootOnly raises the auth revision, so that open streams check their permissions again.
func (m *Machine) setRootOnly(on bool) {
	if m.guardsShadow() && m.following.RootOnly != on {
		m.following.RootOnly = on
		m.bumpAuthRevision()
	}
}

// syncUsers replaces all users and roles. Tokens stay valid if the password is unchanged.
func (m *Machine) syncUsers(a *logentry.ImportedAuth) error {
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
		m.auth.enabled = true
		m.setTokenKey(a.TokenKey)
	case !a.Enabled && m.auth.enabled:
		m.auth.enabled = false
		m.auth.tokenKey = nil
		m.auth.minRevision = revision
	}
	m.following.Users = logentry.UsersMark{Enabled: a.Enabled, Revision: a.Revision}
	return nil
}
