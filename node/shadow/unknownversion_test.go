package shadow

import (
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// A stopped shadow makes no survey, so a new leader knows only the version of the member it thaws.
func TestThaw_ANewLeaderOfAStoppedShadowAsksForVersions(t *testing.T) {
	for _, reelect := range []bool{false, true} {
		r := newRig(t, "a", "b", "c").frozen()
		r.alarms = []string{"memberID:1 alarm:NOSPACE "}
		r.head = 0
		for i := 0; i < 100 && r.state().Stopped == ""; i++ {
			r.pass(100 * time.Millisecond)
		}
		if reelect {
			r.reelect(false)
		}
		r.pass(10 * time.Minute)
		if f := r.state(); r.listed {
			t.Errorf("new leader: %v; etcd %s stays frozen in the phase %v: %s",
				reelect, r.version, f.Phase, f.LastError)
		}
	}
}

// The source returns between a new leader's Status and its next request.
func TestLeader_AnUnknownVersionMayDropDeletions(t *testing.T) {
	for _, missed := range []bool{false, true} {
		r := newRig(t, "a")
		r.version = "3.5.15"
		r.following().reelect(false)
		r.head, r.compacted = 2, 2
		lost := 0
		r.down = missed
		r.asked = func(request proto.Message) {
			if _, status := request.(*pb.StatusRequest); status {
				lost++
			}
			r.down = missed && lost < 2 // the intake's survey, and the preflight's
		}
		r.pass(time.Second)
		if r.state().Stopped == "" {
			t.Errorf("Status missed: %v; the shadow watches etcd %s at its compacted revision: %v",
				missed, r.version, r.feed != nil)
		}
	}
}
