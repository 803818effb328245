package shadow

import (
	"cmp"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/logentry"
)

// This file syncs the state that watches do not report: leases, users and roles.

// pollLeases runs one round of taskLeases.
func (l *Leader) pollLeases(done func(error)) { l.syncLeases(l.state().Step, false, done) }

// maxTTLRequests limits the concurrent LeaseTimeToLive requests.
var maxTTLRequests = mark.NewThreshold("follow.maxTTLRequests", 1, 32)

// syncLeases copies the source's leases. With refreshTTLs, it also fetches the TTLs of known
// leases, as an id may have been granted again.
func (l *Leader) syncLeases(step uint64, refreshTTLs bool, done func(error)) {
	endpoint := l.endpoint()
	l.fetchHead(endpoint, done, func(int64) { // LeaseLeases is a local read, which may be stale
		callOrFail(l.client, endpoint, &pb.LeaseLeasesRequest{}, done, func(r *pb.LeaseLeasesResponse) {
			v := l.View()
			var leases []logentry.Lease
			for _, granted := range r.GetLeases() {
				known, _ := v.Lease(granted.GetID())
				known.ID = granted.GetID()
				if refreshTTLs || known.TTL == goneTTL {
					known.TTL = 0
				}
				leases = append(leases, known)
			}
			propose := then(done, func() { l.proposeLeases(step, leases, done) })
			fetchRest := func() { l.fetchTTLs(endpoint, leases, propose) }
			size := l.statuses[endpoint].GetDbSize()
			if refreshTTLs && size < snapshotBytesPerLease*int64(len(leases)) {
				l.readTTLsFromSnapshot(endpoint, leases, done, fetchRest)
				return
			}
			fetchRest()
		})
	})
}

// snapshotBytesPerLease is how much of a snapshot takes at most as long to download as one
// LeaseTimeToLive request adds to fetchTTLs.
const snapshotBytesPerLease = 8 << 10

var markLeasesFromSnapshot = mark.Rare("a promotion reads the TTLs of leases from a snapshot")

// readTTLsFromSnapshot fills in TTLs from a snapshot, the only call that returns all of them. It
// calls next even after a failure, which only costs time. If the step ends first, it calls finish.
func (l *Leader) readTTLsFromSnapshot(
	endpoint string, leases []logentry.Lease, finish func(error), next func(),
) {
	abandoned := false
	l.abandonRound = func() {
		abandoned = true
		l.abandonRound = nil
		finish(errRetry)
	}
	done := func(error) {
		if !abandoned {
			l.abandonRound = nil
			next()
		}
	}
	l.fetchSnapshot(endpoint, done, func(s *sourceSnapshot, done func(error)) {
		markLeasesFromSnapshot.Hit()
		s.close()
		s.fillTTLs(leases)
		done(nil)
	})
}

// fetchTTLs fills in the TTLs that are 0. Leases that no longer exist keep 0. It lowers its
// concurrency if the source reports too many requests.
func (l *Leader) fetchTTLs(endpoint string, leases []logentry.Lease, done func(error)) {
	var pending []*logentry.Lease
	for i := range leases {
		if leases[i].TTL == 0 {
			pending = append(pending, &leases[i])
		}
	}
	var firstErr error
	workers := maxTTLRequests.Get()
	var fetchNext func()
	fetchNext = func() {
		if len(pending) == 0 || firstErr != nil {
			workers--
			if workers == 0 {
				done(firstErr)
			}
			return
		}
		lease := pending[0]
		pending = pending[1:]
		request := &pb.LeaseTimeToLiveRequest{ID: lease.ID}
		call(l.client, endpoint, request, func(r *pb.LeaseTimeToLiveResponse, err error) {
			if isEtcdError(err, rpctypes.ErrGRPCRequestTooManyRequests) && workers > 1 {
				pending, workers = append(pending, lease), workers-1
				return
			}
			lease.TTL = r.GetGrantedTTL()
			if !isEtcdError(err, rpctypes.ErrGRPCLeaseNotFound) {
				firstErr = cmp.Or(firstErr, err)
			}
			fetchNext()
		})
	}
	for range maxTTLRequests.Get() {
		fetchNext()
	}
}

// proposeLeases proposes the difference between leases and the shadow's leases.
func (l *Leader) proposeLeases(step uint64, leases []logentry.Lease, done func(error)) {
	v := l.View()
	var changed []logentry.Lease
	granted := make(map[int64]bool, len(leases)) // never iterated
	for _, lease := range leases {
		granted[lease.ID] = lease.TTL > 0
		if known, _ := v.Lease(lease.ID); lease.TTL > 0 && known.TTL != lease.TTL {
			changed = append(changed, lease)
		}
	}
	v.Leases(func(known logentry.Lease) bool {
		if !granted[known.ID] {
			changed = append(changed, logentry.Lease{ID: known.ID})
		}
		return true
	})
	var next func()
	next = func() {
		n := min(len(changed), 1+l.PieceBytes/changeOverhead)
		if n == 0 {
			done(nil)
			return
		}
		r := &logentry.Follow{Kind: logentry.FollowLeases, Step: step, Leases: changed[:n]}
		changed = changed[n:]
		l.propose(r, then(done, next))
	}
	next()
}

var markUsersFetched = mark.Rare("a shadow fetches a snapshot for its users")

// syncUsers copies the source's users and roles. Only a snapshot has their password hashes.
func (l *Leader) syncUsers(step uint64, done func(error)) {
	markUsersFetched.Hit()
	endpoint := l.endpoint()
	l.fetchHead(endpoint, done, func(int64) {
		l.fetchSnapshot(endpoint, done, func(s *sourceSnapshot, done func(error)) {
			s.close()
			l.proposeUsers(step, s.Auth, done)
		})
	})
}

// checkUsers reports whether the source's users have changed. With enabledOnly, it has only checked
// whether authentication is enabled: AuthStatus crashes any etcd 3.4 member. It is for promotions,
// and fails if a member's version is unknown.
func (c *client) checkUsers(endpoint string, done func(error), next func(changed, enabledOnly bool)) {
	if !c.allAtLeast(5) {
		c.fetchVersions(then(done, func() {
			if c.allAtLeast(5) {
				c.checkUsers(endpoint, done, next)
				return
			}
			compare := func(enabled bool) { next(enabled != c.state().Users.Enabled, true) }
			c.fetchAuthEnabled(endpoint, done, compare)
		}))
		return
	}
	callOrFail(c, endpoint, &pb.AuthStatusRequest{}, done, func(r *pb.AuthStatusResponse) {
		next(usersMarkOf(r.GetEnabled(), r.GetAuthRevision()) != c.state().Users, false)
	})
}

// fetchAuthEnabled tries a login without a name. It always fails, and so adds no Raft entry.
func (c *client) fetchAuthEnabled(endpoint string, done func(error), next func(enabled bool)) {
	call(c, endpoint, &pb.AuthenticateRequest{}, func(_ *pb.AuthenticateResponse, err error) {
		switch {
		case isEtcdError(err, rpctypes.ErrGRPCAuthNotEnabled):
			next(false)
		case err == nil, isDenied(err):
			next(true)
		default:
			c.failOver(endpoint)
			done(err)
		}
	})
}

// usersMarkOf treats auth revision 0 as 1, where etcd starts once it stores any auth state.
func usersMarkOf(enabled bool, revision uint64) logentry.UsersMark {
	return logentry.UsersMark{Enabled: enabled, Revision: max(1, revision)}
}

func (l *Leader) proposeUsers(step uint64, auth logentry.ImportedAuth, done func(error)) {
	l.usersSyncedAt = l.Now()
	auth.Revision, auth.TokenKey = max(1, auth.Revision), []byte(l.TokenKey())
	if usersMarkOf(auth.Enabled, auth.Revision) == l.state().Users {
		done(nil)
		return
	}
	l.Logger.Log(port.Info, "copying the source's users and roles", "users", len(auth.Users),
		"roles", len(auth.Roles), "authentication", auth.Enabled)
	l.propose(&logentry.Follow{Kind: logentry.FollowUsers, Step: step, Auth: auth}, done)
}
