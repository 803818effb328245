package watch_test

import (
	"errors"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// latePort is a member that attaches interests only when it is told to.
type latePort struct {
	*world
	waiting []func()
}

func (p *latePort) AcquireView() *statemachine.View {
	p.view.Acquire()
	return p.view
}

func (p *latePort) Attach(i *watch.WatchedRange, from int64) {
	p.waiting = append(p.waiting, func() { p.registry.Attach(i, from) })
}

func (p *latePort) Detach(i *watch.WatchedRange) {
	p.waiting = append(p.waiting, func() { p.registry.Detach(i) })
}

// Users and roles change while a watch is on its way to the registry. It was judged by the older
// state, and must hear of the newer one: nobody waits for an event to end it.
func TestStream_RightsChangeBeforeAWatchIsAttached(t *testing.T) {
	p := &latePort{world: newWorld(t)}
	index, _ := p.local.Applied()
	p.local.Apply(index+1, 1, &logentry.Proposal{Origin: logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: index + 1}, Raise: format.Users}, true)
	p.publish(false)
	woken, forbidden := false, errors.New("forbidden")
	s := watch.NewStream(p, watch.Options{
		Wake: func() { woken = true },
		Authorize: func(v *statemachine.View, _, _ []byte, _ bool) error {
			if on, _ := v.Auth(); on {
				return forbidden
			}
			return nil
		},
	})
	s.Handle(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("k")}}})
	if out, more := s.Step(); len(out) != 1 || out[0].Canceled || more {
		t.Fatalf("%+v, more: %v", out, more)
	}
	for _, r := range []*pb.InternalRaftRequest{
		{AuthUserAdd: &pb.AuthUserAddRequest{Name: "root"}},
		{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}},
		{AuthEnable: &pb.AuthEnableRequest{}},
	} {
		if res := applyTo(t, p.local, r); res.Err != nil {
			t.Fatal(res.Err)
		}
	}
	p.publish(false)
	for _, attach := range p.waiting {
		attach()
	}
	if !woken {
		t.Fatal("the stream does not hear of it")
	}
	if out, _ := s.Step(); len(out) != 1 || out[0].CancelReason != forbidden.Error() {
		t.Errorf("%+v", out)
	}
}

// A compaction passes a watch that is on its way to the registry. Only a turn of the member can
// tell how far it is, and a stream that asked again and again until then would take a processor.
func TestStream_RestsUntilTheRegistryCanTellOfProgress(t *testing.T) {
	p := &latePort{world: newWorld(t)}
	woken := false
	s := watch.NewStream(p, watch.Options{
		Wake:  func() { woken = true },
		Later: func(fn func()) { p.waiting = append(p.waiting, fn) },
	})
	s.Handle(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{Key: []byte("k")}}})
	put := &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("other")}}
	for _, r := range []*pb.InternalRaftRequest{put, put, {Compaction: &pb.CompactionRequest{Revision: 3}}} {
		applyTo(t, p.local, r)
	}
	p.publish(false)
	s.Handle(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{
		ProgressRequest: &pb.WatchProgressRequest{}}})
	if out, more := s.Step(); len(out) != 1 || more {
		t.Fatalf("%+v, more: %v", out, more)
	}
	for _, fn := range p.waiting {
		fn()
	}
	if out, _ := s.Step(); !woken || len(out) != 1 {
		t.Errorf("woken: %v, %+v", woken, out)
	}
}
