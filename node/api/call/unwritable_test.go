package call_test

import (
	"errors"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/statemachine/logentry"
)

// A member that can't write refuses what would be written, and serves reads. What a lock has left
// in the log before is given back all the same: another member may still write that.
func TestFilesMissing_OnlyNewWritesAreRefused(t *testing.T) {
	mark.Named("a member whose files are missing refuses a write").Expect(t)
	c := newCluster(t, 1)
	c.grant(1, 60)
	c.grant(2, 60)
	m, g := c.members[0], newAdmitter()
	var why error
	g.FilesMissing = func() error { return why }
	if err := unaryAt(&call.Put, &pb.PutRequest{Key: []byte("k")})(g, m, call.Caller{}); err != nil {
		t.Errorf("a put before: error %v", err)
	}
	lock(m, "n", 1)
	c.settle()
	l := &locking{}
	l.cancel = call.Lock(g, m, call.Caller{}, &v3lockpb.LockRequest{Name: []byte("n"), Lease: 2}, func(resp *v3lockpb.LockResponse, err error) {
		l.resp, l.err = resp, err
		l.answers++
	})
	c.settle()
	wantState(t, l, "waits")
	wantKeys(t, c, "n/1", "n/2")

	why = errors.New("the files are gone")
	for name, write := range map[string]func(*call.Admitter, *fakeMember, call.Caller) error{
		"put":        unaryAt(&call.Put, &pb.PutRequest{Key: []byte("k")}),
		"grant":      unaryAt(&call.LeaseGrant, &pb.LeaseGrantRequest{TTL: 60}),
		"member add": unaryAt(&call.MemberAdd, &pb.MemberAddRequest{PeerURLs: []string{"http://127.0.0.1:1"}}),
		"defragment": unaryAt(&call.Defragment, &pb.DefragmentRequest{}),
	} {
		if err := write(g, m, call.Caller{}); err == nil || err.Error() != "rpc error: code = Unavailable desc = detcd: the files are gone" {
			t.Errorf("%s: error %v", name, err)
		}
	}
	if err := unaryAt(&call.Range, &pb.RangeRequest{Key: []byte("k")})(g, m, call.Caller{}); err != nil {
		t.Errorf("a read: error %v", err)
	}
	l.cancel()
	c.settle()
	wantState(t, l, "etcdserver: request canceled")
	wantKeys(t, c, "n/1")
}

// A pending voter serves no client, so the refusal gives the reason instead of a redirection.
func TestFilesMissing_DoesNotSendClientsToAPendingVoter(t *testing.T) {
	m, g := newCluster(t, 1).members[0], newAdmitter()
	g.FilesMissing = func() error { return errors.New("the files are gone") }
	m.machine.Apply(2, 2, &logentry.Proposal{
		Origin: logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: 2},
		Change: &logentry.MemberChange{
			Kind: logentry.AddVoter, Member: logentry.MemberInfo{ID: 2},
		},
	}, true)
	m.publish(false)
	err := unaryAt(&call.Put, &pb.PutRequest{Key: []byte("k")})(g, m, call.Caller{})
	if err == nil || !strings.Contains(err.Error(), "the files are gone") {
		t.Errorf("error %v", err)
	}
}
