package shadow

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

var (
	promote = logentry.Follow{Kind: logentry.FollowPromote, Revision: 30_000}
	renew   = logentry.Follow{Kind: logentry.FollowRenew, Revision: 30_000}
)

// reelect starts a new term. A restart also loses the fence.
func (r *rig) reelect(restart bool) {
	r.End()
	host := r.Host
	if restart {
		host.Fence.End()
	}
	r.Leader = NewLeader(r.Options, host)
}

func (r *rig) confirm() error {
	return r.apply(&logentry.Follow{Kind: logentry.FollowConfirm, Step: r.state().Step})
}

func (r *rig) attestAll() error {
	f := r.state()
	return r.apply(
		&logentry.Follow{Kind: logentry.FollowAttest, Step: f.Step, Source: f.Source})
}

func (r *rig) wantPromoted() {
	r.t.Helper()
	r.pass(2 * time.Second)
	err := r.confirm()
	r.pass(time.Second)
	if f := r.state(); f.Phase != logentry.Promoted || f.Forced {
		r.t.Fatalf("confirm: %v; the shadow is at %+v", err, f)
	}
}

func (r *rig) wantCancelled(why string) {
	r.t.Helper()
	if f := r.state(); f.Phase.Promoting() || !strings.Contains(f.Promotion.Cancelled, why) {
		r.t.Fatalf("want a cancellation for %q: %+v", why, f)
	}
}

func (r *rig) enableAuth() {
	r.auth = true
	root := &authpb.User{Name: []byte("root"), Roles: []string{"root"}}
	r.must(logentry.Follow{Kind: logentry.FollowUsers, Step: r.state().Step,
		Auth: logentry.ImportedAuth{Enabled: true, Revision: 1, TokenKey: []byte("key"),
			Users: []*authpb.User{root}}})
}

func TestPreflight_StatusAndPromoteFindTheSameObstacles(t *testing.T) {
	for why, fault := range map[string]func(*rig){
		"at c is unreachable": func(r *rig) { r.gone = []string{"c"} },
		"at a is unreachable": func(r *rig) { r.down = true },
		"NOSPACE":             func(r *rig) { r.alarms = []string{"memberID:2 alarm:NOSPACE "} },
		"a CORRUPT alarm:":    func(r *rig) { r.alarms = []string{"memberID:2 alarm:CORRUPT "} },
		"a CORRUPT alarm":     func(r *rig) { r.listed = true },
		"at b stop, as no route": func(r *rig) {
			r.probeErrors = map[string]error{"b": errors.New("no route")}
		},
		"etcd 3.5.33 may skip": func(r *rig) {
			r.version = "3.5.33"
			r.enableAuth()
		},
	} {
		t.Run(why, func(t *testing.T) {
			r := newRig(t, "a", "b", "c").following()
			fault(r)
			r.must(promote) // before the status shows it
			r.pass(3 * time.Second)
			r.wantCancelled(why)
			if err := r.apply(&promote); err == nil || !strings.Contains(err.Error(), why) {
				t.Errorf("the second promotion: %v", err)
			}
			r.down = false
			r.pass(time.Minute)
			if r.entries > 0 {
				t.Errorf("the source got %d Raft entries", r.entries)
			}
		})
	}
}

func TestPreflight_HashesNeedAMajority(t *testing.T) {
	for _, differing := range [][]string{{"a"}, {"b"}, {"a", "c"}, {"b", "c"}} {
		r := newRig(t, "a", "b", "c").following()
		r.differing = differing
		r.must(promote)
		r.pass(5 * time.Second)
		f := r.state()
		if minority := len(differing) == 1; r.holds != minority ||
			!strings.Contains(f.Promotion.Dissent+f.Stopped, differing[0]+" has 1 keys") {
			t.Errorf("%v differ; frozen: %v; the shadow is at %+v", differing, r.holds, f)
		}
	}
}

func TestPromotion_WithALearnerAndARemovedMember(t *testing.T) {
	r := newRig(t, "learner", "removed", "a")
	r.gone = []string{"removed"}
	r.probeErrors = map[string]error{"removed": errors.New("no route")}
	if f := r.following().state(); f.Equal == 0 || f.LastError != "" {
		t.Fatalf("the shadow is at %+v", f)
	}
	r.must(promote)
	r.pass(2 * time.Second)
	r.down = true
	r.wantPromoted()
}

func TestDeadline_ExpiryThawsTheSource(t *testing.T) {
	r := newRig(t, "a").frozen()
	for range 20 {
		r.must(renew)
		r.pass(29 * time.Second)
	}
	r.want(logentry.Frozen)
	r.pass(2 * time.Second)
	r.wantCancelled("deadline")
	if err := r.apply(&renew); err == nil || r.holds {
		t.Errorf("a late renewal: %v; frozen: %v", err, r.holds)
	}
}

func TestDeadline_ExpiryAndConfirmationExcludeEachOther(t *testing.T) {
	kinds := []logentry.FollowKind{logentry.FollowCancel, logentry.FollowConfirm}
	for _, want := range []logentry.Phase{logentry.Thawing, logentry.Confirmed} {
		r := newRig(t, "a").frozen()
		r.down = true
		r.pass(time.Second)
		step := r.state().Step
		r.must(logentry.Follow{Kind: kinds[0], Step: step})
		if r.apply(&logentry.Follow{Kind: kinds[1], Step: step}) == nil {
			t.Errorf("both of %v apply", kinds)
		}
		r.want(want)
		slices.Reverse(kinds)
	}
}

func TestDeadline_AReturningShadowFreezesOnlyWhenAsked(t *testing.T) {
	r := newRig(t, "a").following()
	r.must(promote)
	r.reelect(true)
	r.pass(20 * time.Second)
	if r.listed {
		t.Fatal("the source was frozen unasked")
	}
	r.must(renew)
	r.pass(time.Second)
	r.want(logentry.Frozen)
}

func TestFence_AChangeCancels(t *testing.T) {
	for why, change := range map[string]func(*rig){
		"lifted":           func(r *rig) { r.listed = false },
		"no longer blocks": func(r *rig) { r.holds = false },
		"users":            func(r *rig) { r.auth = true },
		"membership":       func(r *rig) { r.added = []*pb.Member{{ID: 9}} },
		"declared stopped": func(r *rig) { _ = r.attestAll() },
	} {
		r := newRig(t, "a").frozen()
		change(r)
		r.pass(time.Minute)
		r.wantCancelled(why)
		if r.listed || r.state().Users.Enabled {
			t.Errorf("%s: frozen: %v; the shadow is at %+v", why, r.listed, r.state())
		}
	}
}

func TestFence_TheSourcesLastAnswerCounts(t *testing.T) {
	r := newRig(t, "a").frozen()
	r.holds = false
	r.asked = func(request proto.Message) {
		if _, write := request.(*pb.LeaseRevokeRequest); write {
			r.down = true
		}
	}
	r.pass(time.Second)
	r.wantCancelled("lifted")
}

// That covers what a build of format 12 has stored in mid-promotion.
func TestFence_AStoredPhaseProvesNothing(t *testing.T) {
	for _, version := range []format.Version{format.Shadows, format.FileNames} {
		for phase := logentry.Frozen; phase <= logentry.Confirmed; phase++ {
			r := newRigAt(t, version, "a").frozen()
			r.down = true
			if phase > logentry.Frozen {
				r.pass(time.Second)
			}
			if phase > logentry.Silent {
				_ = r.confirm() // checked below
			}
			r.want(phase)
			index, _ := r.machine.Applied()
			raise := &logentry.Proposal{Origin: origin(index + 1), Raise: format.Floor}
			r.machine.Apply(index+1, 2, raise, false)
			r.machine.Publish()
			r.reelect(true)
			r.pass(time.Second)
			r.want(logentry.Thawing)
		}
	}
}

func TestFence_SurvivesSlowStopsAndLeaderChanges(t *testing.T) {
	r := newRig(t, "a", "b", "c").frozen()
	r.down = true
	r.draining = true
	r.pass(time.Minute)
	r.want(logentry.Frozen)
	if trouble := r.state().LastError; !strings.Contains(trouble, "at c is shutting down") {
		t.Errorf("it waits for %q", trouble)
	}
	r.reelect(false)
	r.draining = false
	r.wantPromoted()
}

func TestFence_AttestationDoesNotWaiveTheWindow(t *testing.T) {
	for _, c := range []struct {
		gone  []string
		after time.Duration
		late  bool
	}{
		{[]string{"a", "b", "c"}, 14 * time.Second, false},
		{[]string{"b", "c"}, 16 * time.Second, true},
		{[]string{"c"}, time.Minute, false}, // a and b refuse, so there was no quorum
	} {
		r := newRig(t, "a", "b", "c").frozen()
		r.down = true
		r.gone = c.gone
		r.pass(c.after)
		r.want(logentry.Frozen)
		if err := r.attestAll(); err != nil {
			t.Fatal(err)
		}
		if !c.late {
			r.wantPromoted()
			continue
		}
		r.pass(time.Second)
		r.wantCancelled("not seen within 15s")
	}
}

func TestThaw_LeavesAFullOldEtcdToTheOperator(t *testing.T) {
	for version, stays := range map[string]bool{"3.4.23": true, "3.5.37": true, "3.6.0": false} {
		r := newRig(t, "a").frozen()
		r.version = version
		r.alarms = []string{"memberID:1 alarm:NOSPACE "}
		r.must(logentry.Follow{Kind: logentry.FollowAbort})
		r.pass(time.Minute)
		if f := r.state(); r.listed != stays || strings.Contains(f.LastError, "disarm both") != stays {
			t.Errorf("etcd %s: frozen: %v; the shadow is at %+v", version, r.listed, f)
		}
	}
}

// A member without a quorum serves neither reads nor watches, but still reports its revision.
func TestFence_TheLastMembersRevisionCounts(t *testing.T) {
	r := newRig(t, "a", "b", "c").frozen()
	r.head++
	r.leaderless = true
	r.pass(2 * time.Second)
	r.down = true
	r.pass(2 * time.Second)
	_ = r.confirm() // checked below
	r.pass(time.Second)
	r.wantCancelled("lifted")
}

func TestFence_AnUnknownVersionDoesNotWaiveTheUserCheck(t *testing.T) {
	for _, returns := range []bool{false, true} {
		r := newRig(t, "a", "b", "c").frozen()
		r.gone = []string{"c"}
		r.auth = !returns
		r.reelect(true)
		r.pass(time.Minute)
		if trouble := r.state().LastError; !strings.Contains(trouble, "not verified") {
			t.Errorf("it waits for %q", trouble)
		}
		r.gone = nil
		if returns {
			r.pass(time.Second)
			r.down = true
			r.wantPromoted()
			continue
		}
		r.down = true
		r.pass(2 * time.Second)
		_ = r.confirm() // checked below
		r.pass(time.Second)
		r.wantCancelled("not seen within")
	}
}

func TestPreflight_AnAlarmDuringTheComparisonIsTheSourcesOwn(t *testing.T) {
	r := newRig(t, "a").following()
	r.asked = func(request proto.Message) {
		if q, ok := request.(*pb.RangeRequest); ok && q.GetRangeEnd() != nil {
			r.listed = true
			r.holds = true
		}
	}
	r.must(promote)
	r.pass(time.Minute)
	if !r.listed {
		t.Error("the shadow has cleared the source's own alarm")
	}
	r.wantCancelled("already has a CORRUPT alarm")
}

func TestDeadline_ANewLeaderDoesNotWaitForRenewalsThatCannotCome(t *testing.T) {
	r := newRig(t, "a").following()
	r.must(logentry.Follow{Kind: logentry.FollowPromote})
	r.reelect(false)
	r.pass(15 * time.Second)
	r.want(logentry.Shadowing)
	r.must(promote)
	r.pass(2 * time.Second)
	r.want(logentry.Frozen)
}

func TestPromotion_AFailingComparisonDoesNotKeepTheSourceBusy(t *testing.T) {
	r := newRig(t, "a", "b", "c").following()
	r.unhashed = []string{"b", "c"}
	hashes := 0
	r.asked = func(request proto.Message) {
		if q, ok := request.(*pb.RangeRequest); ok && q.GetRangeEnd() != nil {
			hashes++
		}
	}
	r.must(promote)
	r.pass(20 * time.Second)
	if hashes > 3 || r.listed {
		t.Errorf("%d requests for a hash; frozen: %v", hashes, r.listed)
	}
	r.wantCancelled("timed out")
}

func TestPromotion_WaitsForTheLastWriteBeforeTheFreeze(t *testing.T) {
	r := newRig(t, "a").following()
	r.asked = func(request proto.Message) {
		if _, alarm := request.(*pb.AlarmRequest); alarm {
			r.head = 2
		}
	}
	r.must(promote)
	r.pass(3 * time.Second)
	r.want(logentry.Freezing)
	r.head--
	r.create("last")
	r.pass(time.Second)
	r.down = true
	r.wantPromoted()
	if final := r.state().Final; final != 2 {
		t.Errorf("promoted at revision %d", final)
	}
}

func TestFence_EnablingAuthenticationCancels(t *testing.T) {
	for _, version := range []string{"3.4.23", "3.7.3"} {
		for _, refusal := range []error{nil, rpctypes.ErrGRPCUserEmpty, rpctypes.ErrGRPCAuthFailed,
			rpctypes.ErrGRPCPermissionDenied} {
			t.Run(version, func(t *testing.T) {
				r := newRig(t, "a")
				r.version = version
				r.snapshot = r.following().database()
				r.must(promote)
				r.pass(3 * time.Second)
				r.want(logentry.Frozen)
				r.auth = true
				r.refusal = refusal
				r.pass(time.Second)
				r.down = true
				r.pass(2 * time.Second)
				_ = r.confirm() // checked below
				r.pass(time.Second)
				r.wantCancelled("users")
			})
		}
	}
}

func TestThaw_KeepsAnAlarmThatThePromotionCannotHaveRaised(t *testing.T) {
	for _, name := range []string{"cancelled", "new leader", "stopped"} {
		r := newRig(t, "a").following()
		r.listed = true
		if name == "stopped" {
			r.head = 0
		}
		r.must(promote)
		r.pass(100 * time.Millisecond)
		if name == "new leader" {
			r.reelect(false)
		}
		r.pass(time.Minute)
		r.want(logentry.Shadowing)
		if !r.listed {
			t.Errorf("%s: the source's own alarm was cleared", name)
		}
		r.must(logentry.Follow{Kind: logentry.FollowAbort})
		r.pass(time.Minute)
		if r.listed {
			t.Errorf("%s: a later abort left the alarm", name)
		}
	}
}
