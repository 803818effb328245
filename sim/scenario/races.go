package scenario

import (
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
)

// The scenarios of this file stage coincidences that random clients hardly ever produce. The checks
// of the operation history judge them.

// QueuedRenewals renews leases at a follower that has no leader, one per tick, for longer than the
// request timeout. They then share a request to the leader, and some time out before its response.
func (r *Run) QueuedRenewals() {
	plain := !r.Setup.Users && !r.Setup.HasQuota() && !r.Setup.Node.DisablePreVote
	if !r.begin(plain && len(r.Voters()) >= 3) || !awaitStableLeader(r) {
		return
	}
	leader := r.Leader()
	follower := followers(r, r.World.Stream("queued renewals"))[0]
	s := r.Clients.AddSession("queued renewer", client.SessionIDs+len(r.Clients.Sessions))
	s.Client.At = leader
	s.Calls.At = follower
	s.Calls.MinTimeout = 3 * r.Setup.RequestTimeout()
	var held []*leases.Record
	for ttl := range int64(3) { // a response for another lease has another TTL
		s.Grant(&pb.LeaseGrantRequest{TTL: 600 + ttl}, func(ok bool) {
			s.Abandon()
			if ok {
				held = append(held, s.Lease)
			}
		})
		r.await("a lease", func() bool { return s.Op < 0 })
	}
	if r.skipIf(len(held) < 2, skips.NotReached) {
		return
	}
	r.Story.Highlight("renewals queue at %s, which is cut off", follower.Name)
	slow := r.Effects.Delay(leader.Host, follower.Host, port.Urgent, r.Setup.Ticks(2))
	follower.Isolate(true)
	r.sleep(3 * r.Setup.ElectionTimeout())
	pending := 0
	ticks := int(r.Setup.RequestTimeout()/r.Setup.Ticks(1)) + 1
	for i := range ticks {
		pending++
		s.RenewOnce(held[i%len(held)], func(*leases.TTLCall) { pending-- })
		r.sleep(r.Setup.Ticks(1))
	}
	follower.Isolate(false)
	r.await("the renewals", func() bool { return pending == 0 })
	slow.Release()
	Recover(r, "after queued renewals")
}

// RevokedWatch takes away the permission for a watch. Just as its member applies that, the client
// creates another watch on the stream, which it may still read. The first must end all the same.
func (r *Run) RevokedWatch() {
	if !r.begin(r.Setup.Users && !r.Setup.HasQuota() && authRevision(r.Leader()) > 0) {
		return
	}
	defer useFastNetwork(r)()
	const user = "visitor"
	lost, kept := []byte(client.AuditKey), []byte(client.AuditKey+"-kept")
	root := r.Clients.Add()
	r.Clients.ActAs(&root.Connection, "host", client.RootUser)
	r.Clients.Passwords[user] = client.Passwords[0]
	granted := true
	for _, request := range []proto.Message{
		&pb.AuthUserAddRequest{Name: user, Password: client.Passwords[0]},
		&pb.AuthRoleAddRequest{Name: user},
		&pb.AuthRoleGrantPermissionRequest{Name: user, Perm: &authpb.Permission{Key: lost}},
		&pb.AuthRoleGrantPermissionRequest{Name: user, Perm: &authpb.Permission{Key: kept}},
		&pb.AuthUserGrantRoleRequest{User: user, Role: user},
	} {
		granted = granted && r.persist(root, request)
	}
	visitor := r.Clients.Add()
	r.Clients.ActAs(&visitor.Connection, user, user)
	visitor.At = r.Leader()
	reads := granted && visitor.At != nil && r.persist(visitor, &pb.RangeRequest{Key: lost})
	if r.skipIf(!reads, skips.NotReached) {
		return
	}
	responses := 0
	cancel, open := visitor.WatchKeyUntilEnd(lost, func(*pb.WatchResponse) { responses++ })
	defer cancel()
	watcher := r.Clients.Watchers[len(r.Clients.Watchers)-1]
	r.await("a watch", func() bool { return responses > 0 || !open() })
	before := authRevision(visitor.At)
	r.On.TurnEnded.Add(func(p *cluster.Process) bool {
		if before != 0 && p.Replica == visitor.At && authRevision(p.Replica) != before && open() {
			before = 0
			watcher.Create(&pb.WatchCreateRequest{Key: kept}, nil)
		}
		return false
	})
	r.persist(root, &pb.AuthRoleRevokePermissionRequest{Role: user, Key: lost})
	r.persist(root, &pb.PutRequest{Key: lost, Value: []byte("not for visitors")})
	r.sleep(r.Setup.Ticks(2))
	before = 0
}

// authRevision returns a running member's revision of users and roles, or 0 without authentication.
func authRevision(s *cluster.Replica) uint64 {
	if s == nil || s.Process == nil {
		return 0
	}
	v := s.Process.Member.AcquireView()
	defer v.Release()
	if enabled, revision := v.Auth(); enabled {
		return revision
	}
	return 0
}
