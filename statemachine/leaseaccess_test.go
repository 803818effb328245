package statemachine_test

import (
	"fmt"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"pgregory.net/rapid"

	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// tenant is a state with authentication on, in which the user tenant may read and write some ranges of keys.
func tenant(tb testing.TB, ranges ...[2]string) (*member, logentry.Caller) {
	m := newMember()
	m.propose(logentry.Proposal{Origin: logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: m.index + 1}, Raise: format.Users})
	requests := []*pb.InternalRaftRequest{
		{AuthUserAdd: &pb.AuthUserAddRequest{Name: "root"}},
		{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}},
		{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: "own"}},
		{AuthUserAdd: &pb.AuthUserAddRequest{Name: "tenant"}},
		{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "tenant", Role: "own"}},
	}
	for _, r := range ranges {
		own := &authpb.Permission{PermType: authpb.READWRITE, Key: []byte(r[0]), RangeEnd: []byte(r[1])}
		requests = append(requests, &pb.InternalRaftRequest{AuthRoleGrantPermission: &pb.AuthRoleGrantPermissionRequest{Name: "own", Perm: own}})
	}
	for _, r := range append(requests, &pb.InternalRaftRequest{AuthEnable: &pb.AuthEnableRequest{}}) {
		if err := m.do(tb, r).Err; err != nil {
			tb.Fatal(err)
		}
	}
	_, revision := m.Publish().Auth()
	return m, logentry.Caller{User: "tenant", AuthRevision: revision}
}

// attach gives a lease some keys.
func (m *member) attach(tb testing.TB, lease int64, keys ...string) {
	requests := []*pb.InternalRaftRequest{{LeaseGrant: &pb.LeaseGrantRequest{ID: lease, TTL: 60}}}
	for _, key := range keys {
		requests = append(requests, &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte(key), Lease: lease}})
	}
	callers := []logentry.CallerRun{{Requests: uint64(len(requests)), Caller: statemachine.MemberCaller}}
	results, _ := m.Apply(m.next(), 1, &logentry.Proposal{
		Origin: logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: m.index}, Callers: callers, Requests: requests,
	}, true)
	for _, r := range results {
		if r.Err != nil {
			tb.Fatal(r.Err)
		}
	}
}

// A lease is for those who may touch each of its keys.
func TestAccess_EachKeyOfALeaseCounts(tb *testing.T) {
	keys := []string{"a", "a0", "b", "b0", "b1", "c", "d"}
	rapid.Check(tb, func(t *rapid.T) {
		m, who := tenant(tb, [2]string{"a", "b"}, [2]string{"b0"}, [2]string{"c", "\x00"})
		own := map[string]bool{"a": true, "a0": true, "b0": true, "c": true, "d": true}
		all := true
		for lease := int64(1); lease <= 3; lease++ {
			attached := rapid.SliceOfNDistinct(rapid.SampledFrom(keys), 0, 4, rapid.ID).Draw(t, "keys")
			may := true
			for _, key := range attached {
				may = may && own[key]
			}
			m.attach(tb, lease, attached...)
			v := m.Publish()
			if err := v.Access(who).Renew(lease); (err == nil) != may {
				t.Fatalf("the lease of %q: %v", attached, err)
			}
			if err := v.Access(who).SeeLease(lease); (err == nil) != may {
				t.Fatalf("the keys %q: %v", attached, err)
			}
		}
		v := m.Publish()
		for lease := int64(1); lease <= 3; lease++ {
			all = all && v.Access(who).SeeLease(lease) == nil
		}
		if err := v.Access(who).SeeLeases(); (err == nil) != all {
			t.Fatalf("all leases: %v; want %v", err, all)
		}
	})
}

// Every member judges each put with a lease, one after the other. A client must not make that long by a lease with many keys.
func TestAccess_ManyKeysOfALeaseCostNothing(t *testing.T) {
	cost := func(keys int) float64 {
		m, who := tenant(t, [2]string{"a", "b"})
		var all []string
		for i := range keys {
			all = append(all, fmt.Sprintf("a%05d", i))
		}
		m.attach(t, 1, all...)
		v := m.Publish()
		return testing.AllocsPerRun(10, func() {
			if err := v.Access(who).Put(&pb.PutRequest{Key: []byte("a"), Lease: 1}); err != nil {
				t.Fatal(err)
			}
		})
	}
	if few, many := cost(3), cost(3000); many > few {
		t.Errorf("to judge a put takes memory %v times with 3 keys, and %v times with 3000", few, many)
	}
}
