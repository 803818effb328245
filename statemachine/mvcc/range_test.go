package mvcc

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"sort"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine/store"
)

// rangeByGets answers a range by a get of each key, and a full sort.
func rangeByGets(v *View, keys []string, r *pb.RangeRequest) *pb.RangeResponse {
	resp := &pb.RangeResponse{Header: &pb.ResponseHeader{Revision: v.rev}}
	var kvs []*mvccpb.KeyValue
	for _, key := range keys {
		ver := v.GetAt([]byte(key), r.Revision)
		if ver == nil || !NewSpan(r.Key, r.RangeEnd).Contains([]byte(key)) {
			continue
		}
		resp.Count++
		if kv := ver.Fields(); kv.Mod >= r.MinModRevision {
			kvs = append(kvs, kv.Message())
		}
	}
	sort.Slice(kvs, func(i, j int) bool { // the algorithm of sort.Sort
		a, b := kvs[i], kvs[j]
		if r.SortOrder == pb.RangeRequest_DESCEND {
			a, b = b, a
		}
		return [...]bool{
			pb.RangeRequest_KEY:     bytes.Compare(a.Key, b.Key) < 0,
			pb.RangeRequest_VERSION: a.Version < b.Version,
			pb.RangeRequest_CREATE:  a.CreateRevision < b.CreateRevision,
			pb.RangeRequest_MOD:     a.ModRevision < b.ModRevision,
			pb.RangeRequest_VALUE:   bytes.Compare(a.Value, b.Value) < 0,
		}[r.SortTarget]
	})
	if r.Limit > 0 && int64(len(kvs)) > r.Limit {
		kvs = kvs[:r.Limit]
		resp.More = true
	}
	for _, kv := range kvs {
		if r.KeysOnly {
			kv.Value = nil
		}
	}
	resp.Kvs = kvs
	return resp
}

// The ranges span many batches of live and deleted keys, and some of their sort targets tie.
func TestRange_AgreesWithGetsAndAFullSort(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var keys []string
	for i := range 700 {
		keys = append(keys, fmt.Sprintf("k%03d", i))
	}
	ks := New(store.New())
	for range 2000 {
		for range 1 + rng.IntN(8)/7 {
			i := rng.IntN(len(keys))
			if rng.IntN(100) == 0 {
				end := keys[min(i+rng.IntN(150), len(keys)-1)]
				ks.DeleteRange(NewSpan([]byte(keys[i]), []byte(end)), func(*store.Version) {})
			} else {
				put(ks, keys[i], fmt.Sprint(rng.IntN(3000)))
			}
		}
		ks.Commit()
	}
	v := ks.Publish()
	for i := range 4000 {
		r := &pb.RangeRequest{
			Key:            []byte(keys[rng.IntN(len(keys)/2)]),
			RangeEnd:       []byte([]string{"\x00", keys[rng.IntN(len(keys))]}[rng.IntN(2)]),
			Revision:       min(1+rng.Int64N(v.rev*5/4), v.rev),
			Limit:          []int64{0, 1, 2, 5, 20, 300}[rng.IntN(6)],
			MinModRevision: rng.Int64N(2) * rng.Int64N(v.rev),
			SortTarget:     pb.RangeRequest_SortTarget(rng.IntN(5)),
			SortOrder:      pb.RangeRequest_SortOrder(rng.IntN(3)),
			KeysOnly:       rng.IntN(2) == 0,
		}
		if i >= 3000 { // the last keys, of which the filter leaves some
			r.SortTarget = pb.RangeRequest_KEY
			r.SortOrder = pb.RangeRequest_DESCEND
			r.Revision = v.rev - rng.Int64N(2)*rng.Int64N(100)
		}
		res, err := v.Range(r)
		if err != nil {
			t.Fatal(err)
		}
		if got, want := res.Response(), rangeByGets(&v, keys, r); !proto.Equal(got, want) {
			t.Fatalf("%v:\n got %v\nwant %v", r, got, want)
		}
		if size := len(res.AppendKVs(nil)); size != res.Size() {
			t.Fatalf("%v: %d bytes, but Size is %d", r, size, res.Size())
		}
	}
}

func TestRange_ALimitNeedsNoFullSort(t *testing.T) {
	const keys = 20_000
	v := filled(keys).Publish()
	for _, r := range []struct {
		*pb.RangeRequest
		maxVisits int64
	}{
		// Each key is scanned, decoded and compared.
		{&pb.RangeRequest{SortTarget: pb.RangeRequest_CREATE}, keys * 7 / 2},
		{&pb.RangeRequest{MaxCreateRevision: keys / 2}, 100},
		{&pb.RangeRequest{SortOrder: pb.RangeRequest_DESCEND}, 100},
		{&pb.RangeRequest{SortOrder: pb.RangeRequest_DESCEND, MaxCreateRevision: keys - 50}, 1000},
	} {
		r.Key, r.RangeEnd, r.Limit = []byte("/k/"), []byte("/k0"), 10
		pacer := &Pacer{Poller: neverPolled{}, Interval: math.MaxInt64}
		rd := v.Paced(pacer)
		res, err := rd.Range(r.RangeRequest)
		if err != nil {
			t.Fatal(err)
		}
		if visits := pacer.work / visitBytes; visits > r.maxVisits || res.Count != keys {
			t.Errorf("%v: counts %d keys in %d visits", r, res.Count, visits)
		}
	}
}

// At an old revision, each tail that a descending read tries also visits the deleted keys.
func TestRange_LastKeysDoNotRescanDeletedOnes(t *testing.T) {
	const live, deleted = 2000, 10_000
	ks := New(store.New())
	for i := range deleted {
		put(ks, fmt.Sprint("/k/z", i), "")
	}
	ks.Commit()
	ks.DeleteRange(NewSpan([]byte("/k/"), []byte("/k0")), func(*store.Version) {})
	ks.Commit()
	empty := ks.Publish().rev
	for i := range live {
		put(ks, fmt.Sprint("/k/a", i), "")
	}
	ks.Commit()
	v := ks.Publish()
	pacer := &Pacer{Poller: neverPolled{}, Interval: math.MaxInt64}
	rd := v.Paced(pacer)
	res, err := rd.Range(&pb.RangeRequest{Key: []byte("/k/"), RangeEnd: []byte("/k0"),
		Revision: empty, Limit: 1, SortOrder: pb.RangeRequest_DESCEND})
	if err != nil {
		t.Fatal(err)
	}
	if visits := pacer.work / visitBytes; visits > 2*(live+deleted) || res.Count != 0 {
		t.Errorf("it counts %d keys in %d visits", res.Count, visits)
	}
}

type neverPolled struct{}

func (neverPolled) Continue() bool { return false }
func (neverPolled) Holds(int64)    {}

// The scanners stay on the stack.
func TestRange_AllocatesOnlyItsResult(t *testing.T) {
	ks := filled(100)
	put(ks, "later", "")
	ks.Commit()
	v := ks.Publish()
	r := &pb.RangeRequest{Key: []byte("/k/"), RangeEnd: []byte("/k0"), Limit: 5}
	r.Revision = v.rev - 1
	if allocs := testing.AllocsPerRun(10, func() { _, _ = v.Range(r) }); allocs > 2 {
		t.Errorf("%v allocations", allocs)
	}
}

// Keys are often created in key order, and clients ask for the first or the last few.
func TestRange_ALimitComparesOrderedKeysOnce(t *testing.T) {
	const keys, limit = 5000, 100
	ks := New(store.New())
	for i := range keys {
		put(ks, fmt.Sprintf("k%04d", i), "")
		ks.Commit()
	}
	v := ks.Publish()
	for order, first := range map[pb.RangeRequest_SortOrder]string{
		pb.RangeRequest_ASCEND: "k0000", pb.RangeRequest_DESCEND: "k4999",
	} {
		pacer := &Pacer{Poller: neverPolled{}, Interval: math.MaxInt64}
		rd := v.Paced(pacer)
		res, err := rd.Range(&pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l"),
			Limit: limit, SortTarget: pb.RangeRequest_CREATE, SortOrder: order})
		if err != nil {
			t.Fatal(err)
		}
		got := string(res.KeyValue(0).Key)
		if visits := pacer.work / visitBytes; visits > keys*7/2 || got != first {
			t.Errorf("%v: finds %s in %d visits", order, got, visits)
		}
	}
}
