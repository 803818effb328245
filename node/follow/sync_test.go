package follow

import (
	"maps"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine"
)

func TestPromotion_ReconcilesLeasesInBulk(t *testing.T) {
	const count = 1000
	before := map[int64]int64{}
	for id := range int64(count) {
		before[1+id] = 60
	}
	after := maps.Clone(before)
	delete(after, 1)
	after[2] = 5 // revoked, and granted again
	after[count+1] = 7
	source := newRig(t, "a")
	source.leases = after
	database := source.following().database()

	for name, c := range map[string]struct {
		snapshot []byte
		dbSize   int64
		requests int
	}{
		"small database":  {database, 1 << 20, 0},
		"large database":  {database, 1 << 30, count},
		"failed snapshot": {nil, 1 << 20, count},
	} {
		r := newRig(t, "a")
		r.leases = before
		r.following()
		r.snapshot = c.snapshot
		r.dbSize = c.dbSize
		requests := 0
		r.asked = func(request proto.Message) {
			switch request.(type) {
			case *pb.AlarmRequest:
				r.leases = after // just before the freeze
			case *pb.LeaseTimeToLiveRequest:
				requests++
			}
		}
		r.must(promote)
		r.pass(3 * time.Second)
		r.down = true
		r.wantPromoted()
		got := map[int64]int64{}
		r.View().Leases(func(l statemachine.Lease) bool {
			got[l.ID] = l.TTL
			return true
		})
		if equal := maps.Equal(got, after); !equal || requests != c.requests {
			t.Errorf("%s: %d requests, want %d; equal leases: %v",
				name, requests, c.requests, equal)
		}
	}
}
