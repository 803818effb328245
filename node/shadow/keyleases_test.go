package shadow

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// deliver creates one key per lease at the source, and sends the events in one response.
func (r *rig) deliver(prefix string, leases ...int64) {
	response := &pb.WatchResponse{Header: &pb.ResponseHeader{ClusterId: sourceID}}
	for _, lease := range leases {
		r.head++
		r.keys++
		prefix += "+"
		response.Events = append(response.Events, &mvccpb.Event{Kv: &mvccpb.KeyValue{
			Key: []byte(prefix), CreateRevision: r.head, ModRevision: r.head, Version: 1,
			Lease: lease}})
	}
	feed := r.feeds[len(r.feeds)-1]
	done := feed.waiting
	feed.waiting = nil
	done([]*pb.WatchResponse{response}, nil)
}

func TestKeyLeases_ReceivedKeysOutliveTheSource(t *testing.T) {
	r := newRigAt(t, format.GuardedShadows, "a").following()
	r.leases = map[int64]int64{1: 3600, 2: 3600, 3: 3600}
	requests := 0
	r.asked = func(request proto.Message) {
		if _, ok := request.(*pb.LeaseTimeToLiveRequest); ok {
			requests++
		}
	}
	r.down = true
	r.draining = true
	r.deliver(strings.Repeat("k", r.PieceBytes), 1, 2, 3) // in three batches
	r.pass(time.Second)
	if r.View().Revision() != r.head || requests != 1 {
		t.Fatalf("after %d requests for TTLs, the shadow has revision %d of %d",
			requests, r.View().Revision(), r.head)
	}
	r.down = false
	r.pass(2 * r.PollInterval)
	for id, want := range r.leases {
		if lease, _ := r.View().Lease(id); lease.TTL != want {
			t.Errorf("after the source's return, the shadow has %+v", lease)
		}
	}
}

func TestKeyLeases_AStaleRequestChangesNone(t *testing.T) {
	r := newRigAt(t, format.GuardedShadows, "a").following()
	err := r.apply(&logentry.Follow{Kind: logentry.FollowChanges,
		Changes: logentry.Changes{After: r.head + 1}, Leases: []logentry.Lease{{ID: 1, TTL: 5}}})
	if lease, exists := r.View().Lease(1); exists || !errors.Is(err, statemachine.ErrStaleStep) {
		t.Errorf("the request ends with %v, and leaves %+v", err, lease)
	}
}

// sourceWithoutTTLs fails each request for a TTL at one member.
type sourceWithoutTTLs struct {
	*rig
	sick     string
	failures int
}

func (s *sourceWithoutTTLs) Ask(at string, q proto.Message, done func(proto.Message, error)) {
	if _, isTTL := q.(*pb.LeaseTimeToLiveRequest); !isTTL || at != s.sick {
		s.rig.Ask(at, q, done)
		return
	}
	s.failures++
	s.later(func() { done(nil, errors.New("deadline exceeded")) })
}

// Each failure may stall the copy for a whole timeout.
func TestKeyLeases_AMemberThatFailsIsNotAskedAgain(t *testing.T) {
	r := newRigAt(t, format.GuardedShadows, "a", "b", "c").following()
	s := &sourceWithoutTTLs{rig: r, sick: r.feedEndpoint}
	r.client.source = s
	r.leases = map[int64]int64{}
	for id := int64(1); id <= 10; id++ {
		r.leases[id] = 3600
		r.deliver(fmt.Sprint("k", id), id)
		r.pass(3 * time.Second)
	}
	if s.failures != 1 {
		t.Errorf("%d requests have failed", s.failures)
	}
}
