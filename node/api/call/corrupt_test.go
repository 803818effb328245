package call_test

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/api/call"
)

// A member that an alarm names as corrupt serves nothing that rests on its state. It still says how it is, and takes part in what helps.
func TestAdmitter_ACorruptMemberServesNoKeys(t *testing.T) {
	mark.Named("a member whose state is known to be corrupt refuses a call").Expect(t)
	c := newCluster(t, 1)
	c.members[0].corrupt = true
	refused := func(what string, err error) {
		t.Helper()
		if err != rpctypes.ErrGRPCCorrupt {
			t.Errorf("%s: %v", what, err)
		}
	}
	_, err := ask(c, call.Put, &pb.PutRequest{Key: []byte("k")})
	refused("a put", err)
	_, err = ask(c, call.Range, &pb.RangeRequest{Key: []byte("k")})
	refused("a range", err)
	_, err = ask(c, call.Range, &pb.RangeRequest{Key: []byte("k"), Serializable: true})
	refused("a local range", err)
	_, err = ask(c, call.LeaseGrant, &pb.LeaseGrantRequest{TTL: 10})
	refused("the grant of a lease", err)
	if _, err := ask(c, call.Status, &pb.StatusRequest{}); err != nil {
		t.Errorf("status: %v", err)
	}
	if _, err := ask(c, call.Alarm, &pb.AlarmRequest{Action: pb.AlarmRequest_GET}); err != nil {
		t.Errorf("the alarms: %v", err)
	}
}
