package mvcc

import (
	"fmt"
	"math"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine/store"
)

func nthKey(i int) string { return fmt.Sprintf("/k/team/obj-%08x-%012d", uint32(i)*2654435761, i) }

// filled returns a compacted keyspace whose key order differs from its write order.
func filled(keys int) *Keyspace {
	ks := New(store.New())
	for i := range keys {
		put(ks, nthKey(i), "sixteen bytes...")
		ks.Commit()
	}
	compactAll(ks)
	return ks
}

// compactAll compacts to the current revision, and returns the number of versions visited.
func compactAll(ks *Keyspace) (visits int) {
	ks.Compact(ks.Revision())
	v := ks.Publish()
	for more := true; more; visits++ {
		more, _ = ks.CompactStep(1, &v, ks.CompactRevision)
	}
	return visits
}

func TestCost_FollowsTheChange(t *testing.T) {
	for _, keys := range []int{30_000, 300_000} {
		ks := filled(keys)
		listed := ks.Revision()
		for i := range 10 {
			put(ks, nthKey(i), "updated")
			put(ks, nthKey(keys+2*i), "created")
			put(ks, nthKey(keys+2*i+1), "created")
			put(ks, "outside", "the range")
			ks.Delete([]byte(nthKey(100 + i)))
			ks.Commit()
		}
		v := ks.Publish()
		pacer := &Pacer{Interval: math.MaxInt64}
		rd := v.Paced(pacer)
		page, err := rd.Range(&pb.RangeRequest{
			Key: []byte("/k/"), RangeEnd: []byte("/k0"), Limit: 500, Revision: listed,
		})
		if err != nil {
			t.Fatal(err)
		}
		if visits := pacer.work / visitBytes; page.Count != int64(keys) || visits > 560 {
			t.Errorf("%d keys: a page counts %d, and visits %d versions", keys, page.Count, visits)
		}
		if visits := compactAll(ks); visits > 100 {
			t.Errorf("%d keys: a compaction of 50 changes visits %d versions", keys, visits)
		}
	}
}

func TestPinned_IsWhatTheSweepWillFree(t *testing.T) {
	ks := filled(100)
	old := ks.Publish()
	for round := range 3 {
		lock := fmt.Sprint("lock", round)
		put(ks, lock, "")
		ks.Commit()
		ks.Delete([]byte(lock))
		ks.Commit()
		for i := range 50 {
			put(ks, nthKey(i), strings.Repeat("v", 100*round))
			ks.Commit()
		}
		ks.Compact(ks.Revision() - 10)
		for more := true; more; {
			more, _ = ks.CompactStep(7, &old, old.CompactRevision)
		}
	}
	pinned := ks.Pinned()
	want := ks.Bytes() - pinned
	v := ks.Publish()
	for more := true; more; {
		more, _ = ks.CompactStep(7, &v, ks.CompactRevision)
		if got := ks.Bytes() - ks.Pinned(); got != want {
			t.Fatalf("%d bytes are not pinned during the sweep, and %d before it", got, want)
		}
	}
	if pinned == 0 || ks.Pinned() != 0 {
		t.Errorf("%d bytes are pinned before the sweep, and %d after it", pinned, ks.Pinned())
	}
}

func BenchmarkDeleteMillion(b *testing.B) {
	for range b.N {
		b.StopTimer()
		ks := filled(1_000_000)
		b.StartTimer()
		ks.DeleteRange(AllKeys(), func(*store.Version) {})
	}
}
