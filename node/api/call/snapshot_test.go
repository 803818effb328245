package call_test

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/api/call"
)

func TestSnapshot_IsStaleOnlyWithoutALeaderOrOnRequest(t *testing.T) {
	const stale, current, refused = 1, 2, 0 // the snapshot's revision
	for name, c := range map[string]struct {
		caller      call.Caller
		read        fate
		losesLeader bool
		want        int64
	}{
		"a lagging member":     {call.Caller{}, applied, false, current},
		"a stuck member":       {call.Caller{}, lost, false, refused},
		"on request":           {call.Caller{AcceptsStale: true}, lost, false, stale},
		"quorum loss":          {call.Caller{}, lost, true, stale},
		"a leader is required": {call.Caller{RequiresLeader: true}, lost, true, refused},
		// The member cannot tell whether it is valid.
		"a newer token": {call.Caller{Token: "newer"}, lost, true, refused},
	} {
		cluster := newCluster(t, 1)
		cluster.append(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("k")}})
		m := cluster.members[0]
		m.readFate = func(*pb.InternalRaftRequest) fate {
			m.leaderless = c.losesLeader
			return c.read
		}
		got := int64(-1)
		admitter := newAdmitter()
		admitter.Tokens = newerTokens{}
		call.Do(admitter, m, c.caller, &call.OpenSnapshot, &pb.SnapshotRequest{},
			func(s *call.Snapshot, _ *call.Outcome, err error) {
				if err == nil {
					got = s.Revision()
					s.Close()
				} else if status.Code(err) == codes.FailedPrecondition { // clientv3 does not retry it
					got = refused
				}
			})
		m.turn(0)
		cluster.settle()
		if got != c.want {
			t.Errorf("%s: revision %d, want %d", name, got, c.want)
		}
	}
}
