package call_test

import (
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/statemachine"
)

// rankOf is the rank of what a call needs first.
func rankOf[Req, Resp any](m *fakeMember, g *call.Gate, who call.Caller, u *call.Unary[Req, Resp], r Req) node.Rank {
	var p call.Pending[Req, Resp]
	defer p.Release()
	p.Begin(g, m, who, u, r)
	return p.Next().Rank
}

func TestGate_SaysWhoWaitsAndWhatGoesFirst(t *testing.T) {
	g, c := newGate(), newCluster(t, 1)
	m := c.members[0]
	here := call.Caller{Address: "10.0.0.5"}
	certified := call.Caller{Address: "10.0.0.5", Caller: statemachine.Caller{User: "root", AuthRevision: statemachine.Certified}}
	put, key := &pb.PutRequest{Key: []byte("k")}, []byte("health")
	for _, s := range []struct {
		what      string
		got, want node.Rank
	}{
		{"a put", rankOf(m, g, here, &call.Put, put), node.Rank{Client: "10.0.0.5"}},
		{"a list of alarms", rankOf(m, g, here, &call.Alarm, &pb.AlarmRequest{}), node.Rank{Client: "10.0.0.5", First: true}},
		{"a compaction", rankOf(m, g, here, &call.Compact, &pb.CompactionRequest{Revision: 1}), node.Rank{Client: "10.0.0.5", First: true}},
		{"a status", rankOf(m, g, here, &call.Status, &pb.StatusRequest{}), node.Rank{Client: "10.0.0.5", First: true}},
		{"a question for health", rankOf(m, g, here, &call.Range, &pb.RangeRequest{Key: key}), node.Rank{Client: "10.0.0.5", First: true}},
		{"a range that begins there", rankOf(m, g, here, &call.Range, &pb.RangeRequest{Key: key, RangeEnd: []byte{0}}), node.Rank{Client: "10.0.0.5"}},
		{"a certificate, without authentication", rankOf(m, g, certified, &call.Put, put), node.Rank{Client: "root"}},
	} {
		if s.want.Address = here.Address; s.got != s.want {
			t.Errorf("%s has the rank %+v, want %+v", s.what, s.got, s.want)
		}
	}
	c.users(g)
	here.Token = "root"
	if got := rankOf(m, g, here, &call.Put, put); got != (node.Rank{Client: "root", Address: "10.0.0.5", First: true}) {
		t.Errorf("what root asks has the rank %+v", got)
	}
	here.Token = "guest"
	if got := rankOf(m, g, here, &call.Range, &pb.RangeRequest{Key: []byte("k")}); got != (node.Rank{Client: "guest", Address: "10.0.0.5"}) {
		t.Errorf("what a user asks has the rank %+v", got)
	}
}

// Programs take a member with errors for unhealthy, and one that has a client wait is not.
func TestStatus_AClientThatWaitsIsNoError(t *testing.T) {
	m := newCluster(t, 1).members[0]
	m.crowd = []node.Waiting{{Client: "10.0.0.5", Requests: 950, Oldest: 2 * time.Second, Refused: 7, For: node.ForRoom}}
	var resp *pb.StatusResponse
	call.Do(newGate(), m, call.Caller{}, &call.Status, &pb.StatusRequest{}, func(r *pb.StatusResponse, _ *call.Outcome, _ error) { resp = r })
	if resp == nil || len(resp.GetErrors()) > 0 {
		t.Errorf("the status is %v", resp)
	}
}
