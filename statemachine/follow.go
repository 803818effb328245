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

// This file applies requests to a shadow, except for changes of keys (followchanges.go).

func failedPrecondition(text string) error {
	return status.Error(codes.FailedPrecondition, "detcd: "+text)
}

var (
	// ErrOvertaken refuses a Follow that was made for another state than the present one.
	ErrOvertaken = failedPrecondition("the shadow's state has changed; check its status, and retry")
	// ErrNotEmpty refuses to make a cluster a shadow that has data.
	ErrNotEmpty = failedPrecondition("this cluster has data of its own, and only an empty one can follow")
	errNoShadow = failedPrecondition("this cluster is not a shadow: its members were not started with --follow")
	errPromoted = failedPrecondition("this cluster was promoted, and accepts writes; to roll back, use " +
		"`detcdutl export`")
	// ErrCopying is the answer to reads of a shadow that is not whole yet.
	ErrCopying = status.Error(codes.Unavailable,
		"detcd: this shadow is still copying its source; `detcdctl follow status` shows the "+
			"progress")
)

// Empty says that no client has stored anything.
func (v *View) Empty() bool { return isEmpty(v.stateHeader(), &v.tables) }

func isEmpty(h stateHeader, t *tables) bool {
	return h.rev == 1 && h.compacted < 0 && t.leases.Len()+t.users.Len()+t.roles.Len() == 0
}

var markStaleStep = mark.Rare("what a shadow's leader has found out is void, as the phase has changed")

// applyFollow applies a request about a shadow.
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

// applyStepResult applies what is true only as of the step in which it was found out.
func (m *Machine) applyStepResult(r *Follow) error {
	f := &m.following
	// That the source is not as it was frozen stays true, whatever has happened here since.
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
		f.Equal, f.EqualUnixMs, f.Compared = r.Revision, m.unixMs, f.Phase == Freezing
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

// leaderTransitions are the phases to which the leader may go from each.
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

func (f *Following) enter(to Phase) { f.Phase, f.Step, f.Trouble = to, f.Step+1, "" }

var markShadowStops = mark.Rare("a shadow stops following")

// stopFollowing leaves the data as it is. A source that may be frozen is thawed.
func (m *Machine) stopFollowing(reason string) {
	markShadowStops.Hit()
	m.discardStaged()
	f := &m.following
	if f.Stopped, f.Trouble = reason, ""; f.Phase.Promoting() {
		f.enter(Thawing)
	}
}

// applyOperatorCommand applies what an operator asks for. Each may be given again.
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
		f.Final, f.Forced = m.Revision(), true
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
	// termMargin is for the elections that the source has held since its last survey.
	termMargin = 1000
	// UnknownTTL is given to a lease of which only keys have come, in seconds.
	UnknownTTL = 60
)

// promote makes the cluster take writes.
func (m *Machine) promote() {
	f := &m.following
	m.endFollowing()
	*f = Following{Phase: Promoted, Step: f.Step + 1, Final: f.Final, Forced: f.Forced,
		Equal: f.Equal, EqualUnixMs: f.EqualUnixMs, TermOffset: f.Source.Term + termMargin}
}

// endFollowing leaves nothing half done.
func (m *Machine) endFollowing() {
	m.discardStaged()
	for _, l := range m.leases.Rows() {
		if l.TTL == 0 {
			m.leases.Put(Lease{ID: l.ID, TTL: UnknownTTL})
		}
	}
}

// syncLeases keeps a lease that has keys: their deletions are still to come.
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

// syncUsers replaces users and roles. Tokens stay valid of those whose passwords are the same.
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
	switch m.auth.revision = revision; {
	case a.Enabled && !m.auth.enabled:
		m.auth.enabled, m.auth.tokenKey = true, slices.Clone(a.TokenKey)
	case !a.Enabled && m.auth.enabled:
		m.auth.enabled, m.auth.tokenKey, m.auth.minRevision = false, nil, revision
	}
	m.following.Users = UsersMark{Enabled: a.Enabled, Revision: a.Revision}
	return nil
}
