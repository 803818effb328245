package shadow

import (
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine/logentry"
)

// A new leader surveys the source once during a promotion, and c does not answer then.
func TestPromotion_AsksForAVersionThatTheSurveyMissed(t *testing.T) {
	r := newRig(t, "a", "b", "c").following()
	r.asked = func(request proto.Message) {
		if _, alarm := request.(*pb.AlarmRequest); alarm {
			r.gone = []string{"c"}
		}
	}
	r.must(promote)
	for i := 0; i < 100 && !r.listed; i++ {
		r.pass(100 * time.Millisecond)
	}
	r.asked = func(proto.Message) {}
	r.reelect(false)
	r.pass(3 * time.Second)
	r.want(logentry.Freezing)
	if !r.listed || r.statuses["c"] != nil {
		t.Fatalf("frozen: %v; the status of c is %v", r.listed, r.statuses["c"])
	}

	r.gone = nil
	checked := false
	r.asked = func(request proto.Message) {
		_, users := request.(*pb.AuthStatusRequest)
		checked = checked || users && r.state().Phase == logentry.Freezing
	}
	r.pass(3 * time.Second)
	r.want(logentry.Frozen)
	if !checked {
		t.Error("the freeze was verified without AuthStatus")
	}
	r.down = true
	r.wantPromoted()
}
