package call_test

import (
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/lease"
)

// workEffort returns the effort with which a call builds its response.
func workEffort[Req, Resp any](
	t *testing.T, m *leaseMember, u call.Unary[Req, Resp], r Req,
) call.Effort {
	t.Helper()
	var p call.Pending[Req, Resp]
	defer p.Release()
	p.Begin(newAdmitter(), m, call.Caller{}, &u, r)
	for p.Next().Kind != call.Work {
		if p.Next().Kind == call.Finished {
			t.Fatalf("%s has no work", u.Method)
		}
		call.NewSubmitter(p.Resume).Submit(m, p.Next())
		m.cluster.settle()
	}
	return p.Next().Effort
}

func TestEffort_OnlySmallReadsAreInline(t *testing.T) {
	m := newLeaseMember(t)
	m.time = lease.TTL{Granted: 60, Remaining: 60, Found: true}
	attach := func(id int64, keys, keyBytes int) {
		m.cluster.grant(id, 60)
		for i := range keys {
			key := fmt.Append(nil, id, strings.Repeat("k", keyBytes), i)
			m.cluster.append(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: key, Lease: id}})
		}
		m.cluster.settle()
	}
	attach(1, 3, 50)
	attach(2, 100, 1)
	attach(3, 1, 100<<10)
	keysOf := func(id int64) call.Effort {
		return workEffort(t, m, call.LeaseTimeToLive, &pb.LeaseTimeToLiveRequest{ID: id, Keys: true})
	}
	leaseList := workEffort(t, m, call.LeaseLeases, &pb.LeaseLeasesRequest{})
	for name, c := range map[string]struct{ got, want call.Effort }{
		"status":      {workEffort(t, m, call.Status, &pb.StatusRequest{}), call.Inline},
		"member list": {workEffort(t, m, call.MemberList, &pb.MemberListRequest{}), call.Inline},
		"auth status": {workEffort(t, m, call.AuthStatus, &pb.AuthStatusRequest{}), call.Inline},
		"few keys":    {keysOf(1), call.Inline},
		"many keys":   {keysOf(2), call.Offloaded},
		"a large key": {keysOf(3), call.Offloaded},
		"lease list":  {leaseList, call.Offloaded},
	} {
		if c.got != c.want {
			t.Errorf("%s: effort %d, want %d", name, c.got, c.want)
		}
	}
}
