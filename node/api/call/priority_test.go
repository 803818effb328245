package call_test

import (
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/request"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// rankOf is the rank of what a call needs first.
func rankOf[Req, Resp any](m *fakeMember, g *call.Admitter, who call.Caller, u *call.Unary[Req, Resp], r Req) core.Priority {
	var p call.Pending[Req, Resp]
	defer p.Release()
	p.Begin(g, m, who, u, r)
	return p.Next().Priority
}

func TestAdmitter_SaysWhoWaitsAndWhatGoesFirst(t *testing.T) {
	g, c := newAdmitter(), newCluster(t, 1)
	m := c.members[0]
	here := call.Caller{Address: "10.0.0.5"}
	certified := call.Caller{Address: "10.0.0.5", Caller: logentry.Caller{User: "root", AuthRevision: statemachine.CertAuthRevision}}
	put, key := &pb.PutRequest{Key: []byte("k")}, []byte("health")
	for _, s := range []struct {
		what      string
		got, want core.Priority
	}{
		{"a put", rankOf(m, g, here, &call.Put, put), core.Priority{Client: "10.0.0.5"}},
		{"a list of alarms", rankOf(m, g, here, &call.Alarm, &pb.AlarmRequest{}), core.Priority{Client: "10.0.0.5", Urgent: true}},
		{"a compaction", rankOf(m, g, here, &call.Compact, &pb.CompactionRequest{Revision: 1}), core.Priority{Client: "10.0.0.5", Urgent: true}},
		{"a status", rankOf(m, g, here, &call.Status, &pb.StatusRequest{}), core.Priority{Client: "10.0.0.5", Urgent: true}},
		{"a question for health", rankOf(m, g, here, &call.Range, &pb.RangeRequest{Key: key}), core.Priority{Client: "10.0.0.5", Urgent: true}},
		{"a range that begins there", rankOf(m, g, here, &call.Range, &pb.RangeRequest{Key: key, RangeEnd: []byte{0}}), core.Priority{Client: "10.0.0.5"}},
		{"a certificate, without authentication", rankOf(m, g, certified, &call.Put, put), core.Priority{Client: "root"}},
	} {
		if s.want.Address = here.Address; s.got != s.want {
			t.Errorf("%s has the rank %+v, want %+v", s.what, s.got, s.want)
		}
	}
	c.users(g)
	here.Token = "root"
	if got := rankOf(m, g, here, &call.Put, put); got != (core.Priority{Client: "root", Address: "10.0.0.5", Urgent: true}) {
		t.Errorf("what root asks has the rank %+v", got)
	}
	here.Token = "guest"
	if got := rankOf(m, g, here, &call.Range, &pb.RangeRequest{Key: []byte("k")}); got != (core.Priority{Client: "guest", Address: "10.0.0.5"}) {
		t.Errorf("what a user asks has the rank %+v", got)
	}
}

// Programs take a member with errors for unhealthy, and one that has a client wait is not.
func TestStatus_AClientThatWaitsIsNoError(t *testing.T) {
	m := newCluster(t, 1).members[0]
	m.crowd = []request.Waiting{{Client: "10.0.0.5", Requests: 950, Oldest: 2 * time.Second, Refused: 7, For: request.ForCapacity}}
	var resp *pb.StatusResponse
	call.Do(newAdmitter(), m, call.Caller{}, &call.Status, &pb.StatusRequest{}, func(r *pb.StatusResponse, _ *call.Outcome, _ error) { resp = r })
	if resp == nil || len(resp.GetErrors()) > 0 {
		t.Errorf("the status is %v", resp)
	}
}
