package shadow

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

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
				{Name: []byte("root"), Roles: []string{"root"}}, {Name: []byte("app")},
				{Name: []byte("admin"), Roles: []string{"root"}}}}})
	expect := func(when string, want error) {
		t.Helper()
		r.pass(3 * time.Second)
		known := func(name string) error {
			caller := logentry.Caller{User: name, AuthRevision: statemachine.CertAuthRevision}
			return r.View().Access(caller).Known()
		}
		if admin, app := known("admin"), known("app"); admin != nil || app != want {
			t.Errorf("%s: the root role gets %v, and another user %v", when, admin, app)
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
	expect("while a version is unknown, and snapshots fail", statemachine.ErrRootOnly)
	r.must(logentry.Follow{Kind: logentry.FollowForce})
	expect("after a promotion", nil)
}

// The third member is down or not listed, and may run etcd 3.4. The cluster version decides.
func TestUsers_OfASourceWithASilentMember(t *testing.T) {
	for version, old := range map[string]bool{"3.4.0": true, "3.5.0": false} {
		for _, listed := range []bool{false, true} {
			r := newRigAt(t, format.GuardedShadows, "a", "b", "c")
			r.version = "3.5.36"
			if listed {
				r.gone = []string{"c"}
			} else {
				r.added = []*pb.Member{{ID: 9}}
			}
			r.snapshot = databaseOfVersion(t, version)
			r.authRevision = 2 // as in that snapshot
			polls := 0
			r.asked = func(request proto.Message) {
				if _, ok := request.(*pb.AuthStatusRequest); ok {
					polls++
				}
			}
			r.following()
			if (polls == 0) != old || r.snapshots != 1 {
				t.Errorf("cluster version %s, listed: %v: %d polls and %d snapshots lead to %+v",
					version, listed, polls, r.snapshots, r.state())
			}
		}
	}
}

// databaseOfVersion returns an empty database with a cluster version. detcd's own have none.
func databaseOfVersion(t *testing.T, version string) []byte {
	path := filepath.Join(t.TempDir(), "db")
	if err := os.WriteFile(path, newRig(t, "a").following().database(), 0o600); err != nil {
		t.Fatal(err)
	}
	db, err := bbolt.Open(path, 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		bucket, err := tx.CreateBucketIfNotExists([]byte("cluster"))
		if err != nil {
			return err
		}
		return bucket.Put([]byte("clusterVersion"), []byte(version))
	})
	content, readErr := os.ReadFile(path)
	if err := errors.Join(err, readErr, db.Close()); err != nil {
		t.Fatal(err)
	}
	return content
}

// The rig's source fails every snapshot. A shadow that pauses may fall behind a compaction, so it
// does that only if nothing else protects the keys.
func TestUsers_KeysStayProtectedWhileChangedOnesCannotBeRead(t *testing.T) {
	for name, c := range map[string]struct{ before, after, rootOnly, copies bool }{
		"no authentication": {copies: true},
		"authentication":    {before: true, after: true, rootOnly: true, copies: true},
		"newly enabled":     {after: true, rootOnly: true},
	} {
		r := newRigAt(t, format.GuardedShadows, "a").following()
		r.must(logentry.Follow{Kind: logentry.FollowUsers, Step: r.state().Step,
			Auth: logentry.ImportedAuth{Enabled: c.before, Revision: 5,
				Users: []*authpb.User{{Name: []byte("root"), Roles: []string{"root"}}}}})
		r.auth, r.authRevision = c.after, 6
		r.pass(time.Minute)
		r.deliver("secret", 0)
		r.pass(time.Second)
		if copied := r.View().Revision() == r.head; copied != c.copies ||
			r.state().RootOnly != c.rootOnly {
			t.Errorf("%s: the key is copied: %v, in %+v", name, copied, r.state())
		}
		watches := len(r.feeds)
		r.reelect(false)
		r.pass(time.Minute)
		if opened := len(r.feeds) > watches; opened != c.copies {
			t.Errorf("%s: a new leader opens a watch: %v", name, opened)
		}
		r.auth, r.authRevision = c.before, 5
		r.pass(time.Minute)
		if r.state().RootOnly || len(r.feeds) == watches {
			t.Errorf("%s: it does not resume: %+v", name, r.state())
		}
	}
}

// The source's authentication is enabled only for a moment, just before the promotion.
func TestUsers_APausedShadowResumesDuringAPromotion(t *testing.T) {
	r := newRigAt(t, format.GuardedShadows, "a").following()
	r.auth, r.authRevision = true, 6
	r.pass(5 * time.Second)
	r.head++
	r.pass(time.Second)
	if !unprotected(r.state()) {
		t.Fatalf("the shadow has not paused: %+v", r.state())
	}
	watches := len(r.feeds)
	r.must(promote)
	r.auth, r.authRevision = false, 1
	r.pass(5 * time.Second)
	r.want(logentry.Freezing)
	if r.state().RootOnly || len(r.feeds) == watches {
		t.Errorf("the shadow does not resume: %+v", r.state())
	}
}

func TestUsers_APausedShadowRetriesWhenItIsFarBehind(t *testing.T) {
	r := newRigAt(t, format.GuardedShadows, "a").following()
	r.Backlog = 100
	db := r.database()
	r.auth, r.authRevision = true, 6
	r.pass(5 * time.Second)
	r.deliver("secret", 0)
	r.pass(time.Second)
	r.head += 5 * int64(r.Backlog)
	r.pass(2 * time.Second)
	r.snapshot = db
	before := r.snapshots
	r.pass(time.Minute)
	if r.snapshots == before {
		t.Error("no download is tried again")
	}
}

func TestUsers_AnOverdueCopyDoesNotHideThatAuthenticationBegins(t *testing.T) {
	r := newRigAt(t, format.GuardedShadows, "a")
	r.version, r.Compare = "3.4.40", 10*time.Minute
	r.following().pass(r.Compare + time.Minute)
	r.auth = true
	r.pass(time.Minute)
	r.deliver("secret", 0)
	r.pass(time.Second)
	if r.View().Revision() == r.head {
		t.Error("a key is copied, and anyone can read it")
	}
}
