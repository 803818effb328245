package statemachine

import (
	"fmt"
	"runtime"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/store"
)

// What a call takes is bounded here in figures that are the same on every machine. Whoever makes one worse raises the bound, and says why.

// heapBytes is what is in use, once garbage is gone.
func heapBytes() int64 {
	runtime.GC()
	runtime.GC() // what the first one found out may free more
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// A key of 36 bytes with a value of 256 takes no more than 50 bytes beside its key-value in etcd's encoding. A further revision takes less, and compacted ones take nothing.
func TestCost_BytesOfAKey(t *testing.T) {
	const keys, size = 50_000, 256
	value := string(make([]byte, size))
	before := heapBytes()
	g := &grown{t: t, m: New()}
	write := func() {
		for i := range keys {
			g.put(fmt.Sprintf("/registry/pods/default/%013d", i*7919%keys), value)
		}
		g.m.Publish()
	}
	write()
	one := (heapBytes() - before) / keys
	write()
	two := (heapBytes() - before) / keys
	g.compact(g.m.Revision())
	g.settle(10_000)
	left := (heapBytes() - before) / keys
	encoded := int64(g.m.store.Newest(1).Size())
	t.Logf("%d bytes encoded; %d a key, %d with two revisions, %d compacted", encoded, one, two, left)
	if one > encoded+50 || two-one > encoded+35 || left > encoded*5/4+50 {
		t.Errorf("a key takes %d bytes, one with two revisions %d, and compacted again %d; encoded it has %d", one, two, left, encoded)
	}
	runtime.KeepAlive(g)
}

// The garbage collector follows no pointer for a value that is only in a file.
func TestCost_ObjectsOfAFiledValue(t *testing.T) {
	const values = 20_000
	objects := func() int64 {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int64(m.HeapObjects)
	}
	g := newFiledMachine(t, 10)
	for i := range values {
		g.put(fmt.Sprint(i), "a value that leaves")
	}
	before := objects()
	found := g.m.Unwritten(0, 1<<30)
	pieces := make([]store.Extent, len(found))
	for i := range pieces {
		pieces[i] = store.Extent{File: 1, Bytes: 40, Offset: int64(40 * i)}
	}
	g.m.Written(found, pieces)
	// In memory, a value is two objects.
	if freed := before - objects(); freed < 2*values*98/100 {
		t.Errorf("moving %d values to a file frees %d objects", values, freed)
	}
	runtime.KeepAlive(g)
}

// Nothing is allocated for a put of an existing key but its place in a block, and for a range one answer.
func TestCost_Allocations(t *testing.T) {
	g := &grown{t: t, m: New()}
	for i := range 1000 {
		g.put(fmt.Sprint("/k/", i), "value")
	}
	view := g.m.Publish()
	put, index := &pb.PutRequest{Key: []byte("/k/500"), Value: []byte("another")}, uint64(1000)
	proposal := &logentry.Proposal{Origin: logentry.Origin{Proposer: 1, Incarnation: 1}, Requests: make([]*pb.InternalRaftRequest, 100)}
	for i := range proposal.Requests {
		proposal.Requests[i] = &pb.InternalRaftRequest{Put: put}
	}
	one, all := &pb.RangeRequest{Key: []byte("/k/500")}, &pb.RangeRequest{Key: []byte("/k/"), RangeEnd: []byte("/k0"), Limit: 500}
	answer := make([]byte, 0, 1<<20)
	for _, c := range []struct {
		name string
		most float64
		do   func()
	}{
		{"a batch of 100 puts", 6, func() {
			index++
			proposal.Origin.Sequence = index
			g.m.Apply(index, 1, proposal, false)
		}},
		{"a read of one key", 1, func() {
			r, _ := view.Range(one)
			answer = r.AppendKVs(answer[:0])
		}},
		{"a read of 500 keys", 3, func() {
			r, _ := view.Range(all)
			answer = r.AppendKVs(answer[:0])
		}},
		{"a walk over 1,000 events", 0, func() {
			it, _ := view.Events(1)
			for e, ok := it.Next(); ok; e, ok = it.Next() {
				answer = append(answer[:0], e.EncodedKV()...)
			}
		}},
	} {
		if got := testing.AllocsPerRun(100, c.do); got > c.most {
			t.Errorf("%s allocates %v times, at most %v are allowed", c.name, got, c.most)
		}
	}
}

// The list of what a long answer holds is made once, in its full length: while garbage is collected, nothing else runs as a list of pointers is copied.
func TestCost_ListOfALongAnswer(t *testing.T) {
	const keys = 100_000
	g := &grown{t: t, m: New()}
	for i := range keys {
		g.put(fmt.Sprintf("/k/%06d", i), "value")
	}
	view := g.m.Publish()
	for _, c := range []struct {
		limit int64
		most  uint64
	}{{0, keys}, {keys / 10, keys / 10}} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		if _, err := view.Range(&pb.RangeRequest{Key: []byte("/k/"), RangeEnd: []byte("/k0"), Limit: c.limit}); err != nil {
			t.Fatal(err)
		}
		runtime.ReadMemStats(&after)
		const pointer, small = 8, 256 << 10 // small: what is gathered before the length is known, and what others allocate meanwhile
		if got := after.TotalAlloc - before.TotalAlloc; got > pointer*c.most+small {
			t.Errorf("a list of %d keys allocates %d bytes", c.most, got)
		}
	}
}

// To change a role costs the same however many users have it, and so does what a user may do:
// everybody's writes wait for it.
func TestCost_UsersOfARole(t *testing.T) {
	const permissions = 50
	measure := func(users int) (grant, judged float64, memory int64) {
		g := &grown{t: t, m: New()}
		g.m.format = format.Newest
		g.apply(&pb.InternalRaftRequest{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: "app"}})
		allow := func(key string) *pb.InternalRaftRequest {
			return &pb.InternalRaftRequest{AuthRoleGrantPermission: &pb.AuthRoleGrantPermissionRequest{Name: "app", Perm: &authpb.Permission{Key: []byte(key)}}}
		}
		for i := range users {
			name := fmt.Sprint("u", i)
			g.apply(&pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: name}})
			g.apply(&pb.InternalRaftRequest{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: name, Role: "app"}})
		}
		before := heapBytes()
		for i := range permissions {
			g.apply(allow(fmt.Sprintf("app/%05d", i)))
		}
		memory = heapBytes() - before
		same := allow("app/00000")
		grant = testing.AllocsPerRun(20, func() { g.apply(same) })
		g.m.auth.enabled = true
		who := logentry.Caller{User: "u1", AuthRevision: g.m.auth.revision}
		judged = testing.AllocsPerRun(20, func() {
			if err := g.m.access(who).Read([]byte("app/00049"), nil); err != nil {
				t.Error(err)
			}
		})
		return grant, judged, memory
	}
	fewGrant, _, fewMemory := measure(10)
	grant, judged, memory := measure(3000)
	t.Logf("a grant allocates %v times with 10 users, %v with 3,000; memory grows by %d and %d bytes", fewGrant, grant, fewMemory, memory)
	if grant > fewGrant+2 || memory > fewMemory+50_000 || judged > 0 {
		t.Errorf("a grant allocates %v times with 10 users and %v with 3,000, memory grows by %d and %d bytes; to judge a request allocates %v times", fewGrant, grant, fewMemory, memory, judged)
	}
}
