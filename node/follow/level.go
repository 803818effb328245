package follow

import (
	"cmp"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// This file is what no watch tells: leases, users and roles.

// level is a round while the shadow follows.
func (l *Leader) level(done func(error)) {
	step := l.state().Step
	inOrder(done,
		func(done func(error)) { l.levelLeases(step, false, done) },
		func(done func(error)) { l.levelUsersIfDue(step, done) })
}

// leasesAtOnce is how many questions about leases are under way at a time.
const leasesAtOnce = 32

// levelLeases has the shadow hold the source's leases. Only with all are the TTLs asked for that it
// knows: an id may have been granted again.
func (l *Leader) levelLeases(step uint64, all bool, done func(error)) {
	endpoint := l.endpoint()
	l.askHead(endpoint, done, func(int64) { // etcd lists what the member happens to know
		need(l.client, endpoint, &pb.LeaseLeasesRequest{}, done, func(r *pb.LeaseLeasesResponse) {
			v := l.View()
			var leases []statemachine.Lease
			for _, one := range r.GetLeases() {
				known, _ := v.Lease(one.GetID())
				if known.ID = one.GetID(); all {
					known.TTL = 0
				}
				leases = append(leases, known)
			}
			l.askTTLs(endpoint, leases, then(done, func() { l.proposeLeases(step, leases, done) }))
		})
	})
}

// askTTLs fills in the TTLs that are 0. Those stay 0 of leases that have ended meanwhile. A source
// that has too many requests is asked by fewer at a time.
func (l *Leader) askTTLs(endpoint string, leases []statemachine.Lease, done func(error)) {
	var open []*statemachine.Lease
	for i := range leases {
		if leases[i].TTL == 0 {
			open = append(open, &leases[i])
		}
	}
	var failed error
	askers := leasesAtOnce
	var askNext func()
	askNext = func() {
		if len(open) == 0 || failed != nil {
			if askers--; askers == 0 {
				done(failed)
			}
			return
		}
		lease := open[0]
		open = open[1:]
		request := &pb.LeaseTimeToLiveRequest{ID: lease.ID}
		ask(l.client, endpoint, request, func(r *pb.LeaseTimeToLiveResponse, err error) {
			if is(err, rpctypes.ErrGRPCRequestTooManyRequests) && askers > 1 {
				open, askers = append(open, lease), askers-1
				return
			}
			if lease.TTL = r.GetGrantedTTL(); !is(err, rpctypes.ErrGRPCLeaseNotFound) {
				failed = cmp.Or(failed, err)
			}
			askNext()
		})
	}
	for range leasesAtOnce {
		askNext()
	}
}

// proposeLeases proposes in what the shadow's leases differ from these.
func (l *Leader) proposeLeases(step uint64, leases []statemachine.Lease, done func(error)) {
	v := l.View()
	var differ []statemachine.Lease
	granted := make(map[int64]bool, len(leases)) // looked up, never ranged
	for _, one := range leases {
		granted[one.ID] = one.TTL > 0
		if known, _ := v.Lease(one.ID); one.TTL > 0 && known.TTL != one.TTL {
			differ = append(differ, one)
		}
	}
	v.Leases(func(known statemachine.Lease) bool {
		if !granted[known.ID] {
			differ = append(differ, statemachine.Lease{ID: known.ID})
		}
		return true
	})
	var next func()
	next = func() {
		n := min(len(differ), 1+l.PieceBytes/changeOverhead)
		if n == 0 {
			done(nil)
			return
		}
		r := &statemachine.Follow{Kind: statemachine.FollowLeases, Step: step, Leases: differ[:n]}
		differ = differ[n:]
		l.propose(r, then(done, next))
	}
	next()
}

var markUsersFetched = mark.Rare("a shadow fetches a snapshot for its users")

// levelUsersIfDue goes by time, since every call that reports on users adds to etcd's Raft log.
// A successful login shows sooner that authentication was enabled.
func (l *Leader) levelUsersIfDue(step uint64, done func(error)) {
	var logins uint64
	if counter, ok := l.Source.(interface{ Logins() uint64 }); ok {
		logins = counter.Logins()
	}
	enabled := logins != l.usersLogins && !l.state().Users.Enabled
	backlogNext := l.feed == nil && l.farBehind()
	if backlogNext || !enabled && l.Now().Sub(l.usersAt) < l.Compare {
		done(nil)
		return
	}
	l.levelUsers(step, then(done, func() {
		l.usersLogins = logins
		done(nil)
	}))
}

// levelUsers copies the source's users and roles. Only a snapshot has their password hashes.
func (l *Leader) levelUsers(step uint64, done func(error)) {
	markUsersFetched.Hit()
	endpoint := l.endpoint()
	l.askHead(endpoint, done, func(int64) {
		l.fetch(endpoint, done, func(s *fetched, done func(error)) {
			s.close()
			l.proposeUsers(step, s.Auth, done)
		})
	})
}

// askUsers reports whether the source's users have changed. If blind, it has only checked whether
// authentication is enabled: AuthStatus crashes any etcd 3.4 member. It is for promotions only.
func (c *client) askUsers(endpoint string, done func(error), next func(changed, blind bool)) {
	if !c.allAtLeast(5) {
		c.askVersions(then(done, func() {
			if c.allAtLeast(5) {
				c.askUsers(endpoint, done, next)
				return
			}
			compare := func(enabled bool) { next(enabled != c.state().Users.Enabled, true) }
			c.askAuthEnabled(endpoint, done, compare)
		}))
		return
	}
	need(c, endpoint, &pb.AuthStatusRequest{}, done, func(r *pb.AuthStatusResponse) {
		next(markOf(r.GetEnabled(), r.GetAuthRevision()) != c.state().Users, false)
	})
}

// askAuthEnabled tries a login without a name. It always fails, and so adds no Raft entry.
func (c *client) askAuthEnabled(endpoint string, done func(error), next func(enabled bool)) {
	ask(c, endpoint, &pb.AuthenticateRequest{}, func(_ *pb.AuthenticateResponse, err error) {
		switch {
		case is(err, rpctypes.ErrGRPCAuthNotEnabled):
			next(false)
		case err == nil, isDenied(err):
			next(true)
		default:
			c.leave(endpoint)
			done(err)
		}
	})
}

// markOf counts from 1, as etcd does once it has stored anything about users.
func markOf(enabled bool, revision uint64) statemachine.UsersMark {
	return statemachine.UsersMark{Enabled: enabled, Revision: max(1, revision)}
}

func (l *Leader) proposeUsers(step uint64, a statemachine.ImportedAuth, done func(error)) {
	l.usersAt = l.Now()
	a.Revision, a.TokenKey = max(1, a.Revision), []byte(l.TokenKey())
	if markOf(a.Enabled, a.Revision) == l.state().Users {
		done(nil)
		return
	}
	l.Logger.Log(port.Info, "copying the source's users and roles", "users", len(a.Users),
		"roles", len(a.Roles), "authentication", a.Enabled)
	l.propose(&statemachine.Follow{Kind: statemachine.FollowUsers, Step: step, Auth: a}, done)
}
