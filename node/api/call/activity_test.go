package call_test

import (
	"fmt"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/store"
)

// records are of a member for which writes after a revision are recent.
type records struct{ after int64 }

func (r records) Activity(int64) (*inspectpb.ActivityResponse, int64) {
	return &inspectpb.ActivityResponse{}, r.after
}
func (records) PeerNumbers() []*inspectpb.Numbers { return nil }

func (records) Verdict(*inspectpb.ActivityResponse) *inspectpb.Verdict { return nil }
func (records) AddEvents(*inspectpb.ActivityResponse, bool)            {}

func (records) Report() *inspectpb.ReportResponse { return &inspectpb.ReportResponse{} }

// activity asks the only member of a cluster.
func activity(t *testing.T, c *fakeCluster, who call.Caller, after int64) *inspectpb.ActivityResponse {
	t.Helper()
	g := newAdmitter()
	g.Recorder = records{after}
	resp, _, err := onItsOwn(g, c.members[0], who, &call.Activity, &inspectpb.ActivityRequest{})
	if err != nil {
		t.Fatal(err)
	}
	return resp
}

// onItsOwn makes a call that waits for nothing.
func onItsOwn[Req, Resp any](g *call.Admitter, at call.Local, who call.Caller, u *call.Unary[Req, Resp], r Req) (Resp, *call.Outcome, error) {
	var p call.Pending[Req, Resp]
	p.Begin(g, at, who, u, r)
	defer p.Release()
	for p.Next().Kind == call.Work {
		p.Resume(call.Result{})
	}
	return p.Response()
}

func listed(all []*inspectpb.Busy) (text string) {
	for _, b := range all {
		text += fmt.Sprintf("%s %d\n", b.GetName(), b.GetWrites())
	}
	return text
}

// written puts keys into a cluster of one member: each as often as it says.
func written(t *testing.T, keys ...string) *fakeCluster {
	t.Helper()
	c := newCluster(t, 1)
	for _, k := range keys {
		c.append(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte(k)}})
	}
	c.settle()
	return c
}

func repeated(n int, format string) (keys []string) {
	for i := range n {
		keys = append(keys, fmt.Sprintf(format, i))
	}
	return keys
}

func TestActivity_NamesWhatIsWrittenMost(t *testing.T) {
	keys := repeated(50, "/registry/leases/node-%02d")
	keys = append(keys, repeated(30, "/registry/events/ns-%[1]d/e")...)
	for range 15 {
		keys = append(keys, "/lock")
	}
	keys = append(keys, "/registry/pods/a", "/registry/nodes/b", "/registry/pods/c", "x", "y", "z")
	c := written(t, keys...)
	const want = "/registry/leases/ 50\n/registry/events/ 30\n/lock 15\n 6\n"
	if got := listed(activity(t, c, call.Caller{}, 1).GetPrefixes()); got != want {
		t.Errorf("written most:\n%swant\n%s", got, want)
	}
	// Revision 1 is the empty store, so the keys begin at 2.
	if got := listed(activity(t, c, call.Caller{}, int64(len(keys)-2)).GetPrefixes()); got != "x 1\ny 1\nz 1\n" {
		t.Errorf("of the last three:\n%s", got)
	}
}

// With many writes only some are looked at. Where clients write the same keys in turn, each has its
// part all the same.
func TestActivity_IsFairToWhatIsWrittenInTurn(t *testing.T) {
	var keys []string
	for range 8000 {
		keys = append(keys, "a", "b", "c", "d")
	}
	found := activity(t, written(t, keys...), call.Caller{}, 1).GetPrefixes()
	if len(found) != 4 {
		t.Fatalf("written most:\n%s", listed(found))
	}
	for _, f := range found {
		if f.GetWrites() < 7000 || f.GetWrites() > 9000 {
			t.Errorf("%s was written 8000 times, and is told with %d", f.GetName(), f.GetWrites())
		}
	}
}

func TestActivity_NamesNoKeyThatTheCallerMayNotRead(t *testing.T) {
	c := written(t, append(repeated(20, "secret/%d"), "open/1", "open/2")...)
	for _, r := range []*pb.InternalRaftRequest{
		{AuthUserAdd: &pb.AuthUserAddRequest{Name: "root", HashedPassword: "x"}},
		{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}},
		{AuthUserAdd: &pb.AuthUserAddRequest{Name: "app", HashedPassword: "x"}},
		{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: "app"}},
		{AuthRoleGrantPermission: &pb.AuthRoleGrantPermissionRequest{Name: "app", Perm: &authpb.Permission{Key: []byte("open/"), RangeEnd: []byte("open0")}}},
		{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "app", Role: "app"}},
		{AuthEnable: &pb.AuthEnableRequest{}, Authenticate: &pb.InternalAuthenticateRequest{SimpleToken: "key"}},
	} {
		statemachine.MemberCaller.Sign(r)
		c.append(r)
	}
	c.settle()
	app := call.Caller{Caller: logentry.Caller{User: "app", AuthRevision: statemachine.CertAuthRevision}}
	if got := listed(activity(t, c, app, 1).GetPrefixes()); got != "open/1 1\nopen/2 1\n" {
		t.Errorf("a user is told\n%s", got)
	}
	root := call.Caller{Caller: logentry.Caller{User: "root", AuthRevision: statemachine.CertAuthRevision}}
	if got := listed(activity(t, c, root, 1).GetPrefixes()); got != "secret/ 20\nopen/ 2\n" {
		t.Errorf("root is told\n%s", got)
	}
	g := newAdmitter()
	g.Recorder = records{}
	if _, _, err := onItsOwn(g, c.members[0], app, &call.Report, &inspectpb.ReportRequest{}); status.Code(err) != codes.PermissionDenied {
		t.Errorf("a user who is not root asks for a report: %v", err)
	}
}

func TestActivity_RefusesATimeThatIsNone(t *testing.T) {
	g, c := newAdmitter(), newCluster(t, 1)
	_, _, err := onItsOwn(g, c.members[0], call.Caller{}, &call.Activity, &inspectpb.ActivityRequest{Seconds: -1})
	if status.Code(err) != codes.InvalidArgument {
		t.Errorf("error %v", err)
	}
	_, _, err = onItsOwn(g, c.members[0], call.Caller{}, &call.Activity, &inspectpb.ActivityRequest{})
	if status.Code(err) != codes.Unimplemented {
		t.Errorf("without records: %v", err)
	}
}

// A shadow copies users last, so until then no permission protects the names of its keys.
func TestActivity_NamesNoKeyWhileAShadowCopies(t *testing.T) {
	c := newCluster(t, 1)
	follow := func(f logentry.Follow) string {
		r := f.Request()
		statemachine.MemberCaller.Sign(r)
		if err := c.append(r).Err; err != nil {
			t.Fatal(err)
		}
		c.settle()
		return listed(activity(t, c, call.Caller{}, 1).GetPrefixes())
	}
	follow(logentry.Follow{Kind: logentry.FollowBegin})
	kv := store.KeyValue{Key: []byte("secret"), Create: 2, Mod: 2, Number: 1}
	changes := logentry.Changes{After: 1, List: []logentry.Followed{{KeyValue: kv}}}
	if got := follow(logentry.Follow{Kind: logentry.FollowChanges, Changes: changes}); got != "" {
		t.Errorf("while copying: %q", got)
	}
	got := follow(logentry.Follow{Kind: logentry.FollowTransition, To: logentry.Shadowing})
	if got != "secret 1\n" {
		t.Errorf("after the copy: %q", got)
	}
}
