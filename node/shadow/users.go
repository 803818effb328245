package shadow

import (
	"cmp"
	"errors"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// This file keeps a following shadow's users current, as they protect the keys that it receives.

// usersPauseFactor is the pause after a download for users, in multiples of its duration. So users
// that change all the time do not keep the source busy with snapshots.
const usersPauseFactor = 3

// pollUsers runs one round of taskUsers. It copies the users if the source's auth revision has
// changed. If the source cannot report that, the shadow serves only the root role.
func (l *Leader) pollUsers(done func(error)) {
	step, endpoint := l.state().Step, l.endpoint()
	if l.reportsAuthRevision() {
		callOrFail(l.client, endpoint, &pb.AuthStatusRequest{}, done, func(r *pb.AuthStatusResponse) {
			if usersMarkOf(r.GetEnabled(), r.GetAuthRevision()) != l.state().Users {
				l.refreshChangedUsers(step, r.GetEnabled(), done)
				return
			}
			l.setRootOnly(false, done)
		})
		return
	}
	// While the source is down, no keys arrive either. A new leader may still lack a version.
	l.fetchHead(endpoint, done, func(int64) {
		l.fetchLowestVersion(step, func(err error) {
			if l.reportsAuthRevision() {
				done(err)
				return
			}
			finish := func(later error) { done(cmp.Or(later, err)) }
			l.setRootOnly(l.state().RootOnly || l.state().Users.Enabled,
				then(done, func() { l.pollUsersOfOldSource(step, endpoint, finish) }))
		})
	})
}

var markVersionFromSnapshot = mark.Rare("a shadow reads its source's version from a snapshot")

// fetchLowestVersion finds out whether a member runs etcd 3.4. If one is down or not listed, only a
// snapshot tells, so the users are copied from one.
func (l *Leader) fetchLowestVersion(step uint64, done func(error)) {
	l.fetchVersions(func(unknown error) {
		if unknown == nil || l.clusterVersion != nil || l.reportsAuthRevision() {
			done(nil)
			return
		}
		markVersionFromSnapshot.Hit()
		l.syncUsers(step, done)
	})
}

// reportsAuthRevision reports whether no member can be an etcd 3.4, which AuthStatus would crash.
// The members of a cluster differ by at most one minor version, and none is older than the cluster
// version.
func (c *client) reportsAuthRevision() bool {
	var hasOld, hasNew bool
	for _, m := range c.state().Source.Members {
		if r := c.statuses[m.Endpoint]; r != nil {
			hasOld = hasOld || !versionAtLeast(r.GetVersion(), 5, 0)
			hasNew = hasNew || versionAtLeast(r.GetVersion(), 6, 0)
		}
	}
	return hasNew || c.allAtLeast(5) ||
		!hasOld && c.clusterVersion != nil && strings.HasPrefix(*c.clusterVersion, "3.5.")
}

// pollUsersOfOldSource copies the users periodically, and once authentication is enabled. Calls
// with root's certificate succeed either way, so only a login shows that.
func (l *Leader) pollUsersOfOldSource(step uint64, endpoint string, done func(error)) {
	refreshIfDue := func() {
		if l.Now().Sub(l.usersSyncedAt) < l.Compare {
			done(nil)
			return
		}
		l.refreshUsers(step, done)
	}
	if l.state().Users.Enabled {
		refreshIfDue()
		return
	}
	l.fetchAuthEnabled(endpoint, done, func(enabled bool) {
		if enabled {
			l.refreshChangedUsers(step, true, done)
			return
		}
		l.setRootOnly(false, then(done, refreshIfDue))
	})
}

var errUnprotected = errors.New("no keys are copied, as the source has enabled authentication, " +
	"and its users cannot be read. Check that the source can send a snapshot")

// refreshChangedUsers is refreshUsers for users that are known to be outdated. If that fails, and
// the source has authentication, a deleted user must not see its later writes.
func (l *Leader) refreshChangedUsers(step uint64, authEnabled bool, done func(error)) {
	l.refreshUsers(step, func(err error) {
		if err == nil {
			done(nil)
			return
		}
		l.setRootOnly(authEnabled, func(error) { done(err) }) // the next round retries
	})
}

// unprotected reports whether a shadow should serve only root, but has no authentication yet.
func unprotected(f *statemachine.Following) bool {
	return f.RootOnly && !f.Users.Enabled && f.Phase != logentry.Copying
}

// refreshUsers is syncUsers, unless it is too soon, or a backlog's snapshot will bring the users.
func (l *Leader) refreshUsers(step uint64, done func(error)) {
	began := l.Now()
	backlog := l.feed == nil && l.farBehind() && !unprotected(l.state())
	if began < l.usersPausedUntil || backlog {
		done(nil)
		return
	}
	l.syncUsers(step, then(done, func() {
		l.usersPausedUntil = l.Now().Add(usersPauseFactor * l.Now().Sub(began))
		done(nil)
	}))
}

func (l *Leader) setRootOnly(on bool, done func(error)) {
	if l.state().RootOnly == on || l.View().Format() < format.GuardedShadows {
		done(nil)
		return
	}
	r := &logentry.Follow{Kind: logentry.FollowRootOnly}
	if on {
		r.Revision = 1
	}
	l.propose(r, done)
}
