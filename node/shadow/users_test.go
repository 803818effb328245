package shadow

import (
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

func TestUsers_AreFetchedSoonAfterAChange(t *testing.T) {
	for version, change := range map[string]func(*rig){
		"3.7.3":  func(r *rig) { r.authRevision = 9 },
		"3.4.40": func(r *rig) { r.auth = true }, // and all calls succeed, as with root's certificate
	} {
		r := newRig(t, "a")
		r.version = version
		before := r.following().snapshots
		r.pass(time.Minute)
		idle := r.snapshots
		change(r)
		r.pass(2 * time.Second)
		if idle != before || r.snapshots == idle {
			t.Errorf("etcd %s: %d snapshots at first, %d before the change, and %d after it",
				version, before, idle, r.snapshots)
		}
	}
}

func TestUsers_OnlyRootIsServedWhileChangesGoUnnoticed(t *testing.T) {
	r := newRigAt(t, format.GuardedShadows, "a", "b", "c")
	r.version = "3.4.40"
	r.following()
	r.auth = true
	r.must(logentry.Follow{Kind: logentry.FollowUsers, Step: r.state().Step,
		Auth: logentry.ImportedAuth{Enabled: true, Revision: 1, TokenKey: []byte("key"),
			Users: []*authpb.User{
				{Name: []byte("root"), Roles: []string{"root"}}, {Name: []byte("app")}}}})
	expect := func(when string, want error) {
		t.Helper()
		r.pass(3 * time.Second)
		known := func(name string) error {
			caller := logentry.Caller{User: name, AuthRevision: statemachine.CertAuthRevision}
			return r.View().Access(caller).Known()
		}
		if root, app := known(statemachine.RootName), known("app"); root != nil || app != want {
			t.Errorf("%s: root gets %v, and another user %v", when, root, app)
		}
	}
	expect("etcd 3.4", statemachine.ErrRootOnly)
	r.version = "3.5.36"
	expect("after an upgrade", nil)
	r.down = true
	r.reelect(false)
	expect("while the source is down", nil)
	r.down = false
	r.gone = []string{"c"}
	expect("while a version is unknown", statemachine.ErrRootOnly)
	r.must(logentry.Follow{Kind: logentry.FollowForce})
	expect("after a promotion", nil)
}

// The rig's source fails every snapshot.
func TestUsers_NoKeysArriveWhileChangedOnesCannotBeRead(t *testing.T) {
	for _, changed := range []bool{false, true} {
		r := newRigAt(t, format.GuardedShadows, "a").following()
		if changed {
			r.auth, r.authRevision = true, 6
		}
		r.pass(time.Minute)
		r.head++
		r.keys++
		kv := &mvccpb.KeyValue{Key: []byte("secret"), CreateRevision: r.head, ModRevision: r.head,
			Version: 1}
		feed := r.feeds[len(r.feeds)-1]
		deliver := feed.waiting
		feed.waiting = nil
		deliver([]*pb.WatchResponse{{Header: &pb.ResponseHeader{ClusterId: sourceID},
			Events: []*mvccpb.Event{{Kv: kv}}}}, nil)
		r.pass(time.Second)
		if copied := r.View().Revision() == r.head; copied == changed {
			t.Errorf("the users have changed: %v; the key is copied: %v", changed, copied)
		}
	}
}
