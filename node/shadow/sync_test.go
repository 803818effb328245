package shadow

import (
	"errors"
	"maps"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/logentry"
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
		r.View().Leases(func(l logentry.Lease) bool {
			got[l.ID] = l.TTL
			return true
		})
		if equal := maps.Equal(got, after); !equal || requests != c.requests {
			t.Errorf("%s: %d requests, want %d; equal leases: %v",
				name, requests, c.requests, equal)
		}
	}
}

// slowSnapshots is a source whose downloads last until the test finishes them.
type slowSnapshots struct {
	port.Source
	finish func(port.SourceFile, error)
}

func (s *slowSnapshots) Snapshot(_ string, done func(port.SourceFile, error)) { s.finish = done }

func TestThaw_DoesNotWaitForTheLeaseSnapshot(t *testing.T) {
	for name, cancel := range map[string]func(*rig){
		"aborted": func(r *rig) { r.must(abort) },
		"expired": func(r *rig) { r.pass(r.deadline.expiresAt.Sub(r.now)) },
	} {
		r := newRig(t, "a")
		r.leases = map[int64]int64{1: 60}
		r.following()
		slow := &slowSnapshots{Source: r}
		r.Source = slow
		r.must(promote)
		r.pass(2 * time.Second)
		if !r.listed || slow.finish == nil {
			t.Fatalf("%s: no download during the freeze; the shadow is at %+v", name, r.state())
		}
		cancel(r)
		r.pass(time.Second)
		if r.listed {
			t.Errorf("%s: the source is still frozen in phase %v", name, r.state().Phase)
		}
		slow.finish(nil, errors.New("connection reset"))
		r.pass(time.Minute)
		r.want(logentry.Shadowing)
	}
}
