package call_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

var (
	errStranger  = rpctypes.ErrGRPCInvalidAuthToken
	errForbidden = rpctypes.ErrGRPCPermissionDenied
)

// entrance is a call of each kind, made at a member through an admitter; wrong is one whose request
// has a bad shape. They return with what the call is refused, or nil.
type entrance struct {
	name        string
	right       func(*call.Admitter, *fakeMember, call.Caller) error
	wrong       func(*call.Admitter, *fakeMember, call.Caller) error
	errOfShape  error
	unlimited   bool // no shape is judged before its own requests are made
	anyMemberIs bool // answered by learners as well
	anonymous   bool // the caller is judged later
	library     bool // errors of KV have lost their code
}

func unaryAt[Req, Resp any](u *call.Unary[Req, Resp], r Req) func(*call.Admitter, *fakeMember, call.Caller) error {
	return func(g *call.Admitter, m *fakeMember, who call.Caller) (err error) {
		call.Do(g, m, who, u, r, func(_ Resp, _ *call.Outcome, e error) { err = e })
		m.cluster.settle()
		return err
	}
}

func entrances() []entrance {
	return []entrance{
		{name: "a put", right: unaryAt(&call.Put, &pb.PutRequest{Key: []byte("k")}),
			wrong: unaryAt(&call.Put, &pb.PutRequest{}), errOfShape: rpctypes.ErrGRPCEmptyKey},
		{name: "a linearized range", right: unaryAt(&call.Range, &pb.RangeRequest{Key: []byte("k")}),
			wrong: unaryAt(&call.Range, &pb.RangeRequest{}), errOfShape: rpctypes.ErrGRPCEmptyKey},
		{name: "a local range", right: unaryAt(&call.Range, &pb.RangeRequest{Key: []byte("k"), Serializable: true}), anyMemberIs: true,
			wrong: unaryAt(&call.Range, &pb.RangeRequest{Serializable: true}), errOfShape: rpctypes.ErrGRPCEmptyKey},
		{name: "a range in chunks", right: unaryAt(&call.OpenRangeStream, &pb.RangeRequest{Key: []byte("k"), Serializable: true}),
			wrong: unaryAt(&call.OpenRangeStream, &pb.RangeRequest{}), errOfShape: rpctypes.ErrGRPCEmptyKey},
		{name: "a lock", unlimited: true, library: true, right: func(g *call.Admitter, m *fakeMember, who call.Caller) (err error) {
			call.Lock(g, m, who, &v3lockpb.LockRequest{Name: []byte("l")}, func(_ *v3lockpb.LockResponse, e error) { err = e })
			m.cluster.settle()
			return err
		}},
		{name: "an unlock", unlimited: true, library: true, right: func(g *call.Admitter, m *fakeMember, who call.Caller) (err error) {
			call.Unlock(g, m, who, &v3lockpb.UnlockRequest{Key: []byte("l/1")}, func(_ *v3lockpb.UnlockResponse, e error) { err = e })
			m.cluster.settle()
			return err
		}},
		{name: "a resignation", library: true, right: func(g *call.Admitter, m *fakeMember, who call.Caller) (err error) {
			call.Resign(g, m, who, &v3electionpb.ResignRequest{Leader: &v3electionpb.LeaderKey{Key: []byte("e/1"), Rev: 1}},
				func(_ *v3electionpb.ResignResponse, e error) { err = e })
			m.cluster.settle()
			return err
		}, wrong: func(g *call.Admitter, m *fakeMember, who call.Caller) (err error) {
			call.Resign(g, m, who, &v3electionpb.ResignRequest{}, func(_ *v3electionpb.ResignResponse, e error) { err = e })
			return err
		}, errOfShape: status.Error(codes.Unknown, `"leader" field must be provided`)},
		{name: "an observer", unlimited: true, library: true, right: func(g *call.Admitter, m *fakeMember, who call.Caller) (err error) {
			cancel := call.Observe(g, m, who, &v3electionpb.LeaderRequest{Name: []byte("e")}, func(*call.LeaderChange) {}, func(e error) { err = e })
			m.cluster.settle()
			if err == nil {
				cancel()
				err = nil
			}
			return err
		}},
		{name: "a stream of watches", unlimited: true, anonymous: true, right: func(g *call.Admitter, m *fakeMember, who call.Caller) error {
			_, err := g.Open(who, m, &call.WatchStream)
			return err
		}},
	}
}

// Where several things are wrong with a call, the first step that it fails is the one that counts: whether learners serve it, the client's condition, the shape, who it is,
// what the caller may do. And where nothing is, it goes through.
func TestAdmitter_StepsComeInOrder(t *testing.T) {
	faults := []struct {
		name string
		err  error
		put  func(*call.Admitter, *fakeMember, *call.Caller)
	}{
		{"learner", rpctypes.ErrGRPCNotSupportedForLearner, func(_ *call.Admitter, m *fakeMember, _ *call.Caller) { m.learner = true }},
		{"no leader", rpctypes.ErrGRPCNoLeader, func(_ *call.Admitter, m *fakeMember, who *call.Caller) { m.leaderless, who.RequiresLeader = true, true }},
		{"shape", nil, nil},
		{"stranger", errStranger, func(g *call.Admitter, m *fakeMember, who *call.Caller) {
			m.cluster.users(g)
			who.Token = "stranger"
		}},
		{"forbidden", errForbidden, func(g *call.Admitter, m *fakeMember, who *call.Caller) {
			m.cluster.users(g)
			who.Token = "guest"
		}},
	}
	for _, e := range entrances() {
		// All faults at once, then one less from the front, until there is none.
		for first := 0; first <= len(faults); first++ {
			g, m, who := newAdmitter(), newCluster(t, 1).members[0], call.Caller{}
			ask := e.right
			var want error
			for i := len(faults) - 1; i >= first; i-- {
				switch f := faults[i]; {
				case f.name == "shape" && e.unlimited, f.name == "learner" && e.anyMemberIs, e.anonymous && (f.name == "stranger" || f.name == "forbidden"):
				case f.name == "shape":
					ask, want = e.wrong, e.errOfShape
				default:
					f.put(g, m, &who)
					if want = f.err; e.library && (f.name == "stranger" || f.name == "forbidden") {
						want = status.Error(codes.Unknown, status.Convert(f.err).Message())
					}
				}
			}
			if got := ask(g, m, who); fmt.Sprint(got) != fmt.Sprint(want) {
				t.Errorf("%s, with all faults from number %d on: %v, want %v", e.name, first, got, want)
			}
		}
	}
}

// A member that expects a leader has every call wait for it that requires one. A stream opens: it
// is like those that were open when the leader was lost.
func TestAdmitter_ALeaderIsWaitedFor(t *testing.T) {
	for _, e := range entrances() {
		for _, comes := range []error{nil, rpctypes.ErrGRPCNoLeader} {
			m := newCluster(t, 1).members[0]
			m.leaderless, m.expects, m.comes = true, true, comes
			want, waits := comes, 1
			if e.name == "a stream of watches" {
				want, waits = nil, 0
			}
			if got := e.right(newAdmitter(), m, call.Caller{RequiresLeader: true}); !errors.Is(got, want) || m.awaited != waits {
				t.Errorf("%s is answered %v after %d waits, want %v after %d", e.name, got, m.awaited, want, waits)
			}
		}
	}
}

// A lock, or an observer, whose client goes while it waits for a leader does nothing once there is
// one.
func TestAdmitter_CancelledWhileALeaderIsWaitedFor(t *testing.T) {
	calls := map[string]func(*call.Admitter, call.Replica, call.Caller, func(error)) func(){
		"a lock": func(g *call.Admitter, m call.Replica, who call.Caller, done func(error)) func() {
			return call.Lock(g, m, who, &v3lockpb.LockRequest{Name: []byte("l")}, func(_ *v3lockpb.LockResponse, err error) { done(err) })
		},
		"an observer": func(g *call.Admitter, m call.Replica, who call.Caller, done func(error)) func() {
			return call.Observe(g, m, who, &v3electionpb.LeaderRequest{Name: []byte("e")}, func(*call.LeaderChange) {}, done)
		},
	}
	for name, begin := range calls {
		c := newCluster(t, 1)
		m := c.members[0]
		m.leaderless, m.expects = true, true
		var ends []error
		begin(newAdmitter(), m, call.Caller{RequiresLeader: true}, func(err error) { ends = append(ends, err) })()
		before := len(c.log)
		c.settle()
		if len(ends) != 1 || !errors.Is(ends[0], rpctypes.ErrGRPCCanceled) || len(c.log) != before {
			t.Errorf("%s ended with %v, and proposed %d entries", name, ends, len(c.log)-before)
		}
	}
}

// Whoever the caller proves to be goes with the requests that its call makes on its way. The client's condition is not looked at again there: a lock that waits outlives a time
// without a leader.
func TestAdmitter_TheCallerGoesAlong(t *testing.T) {
	g, c := newAdmitter(), newCluster(t, 1)
	c.users(g)
	var entered []string
	g.OnCall = func(who call.Caller, method string) {
		if inside := method != v3lockpb.Lock_Lock_FullMethodName; inside == who.RequiresLeader {
			t.Errorf("%s enters with %+v", method, who)
		}
		entered = append(entered, method)
	}
	before := len(c.log)
	err := errors.New("no answer")
	call.Lock(g, c.members[0], call.Caller{Token: "root", RequiresLeader: true}, &v3lockpb.LockRequest{Name: []byte("l")}, func(_ *v3lockpb.LockResponse, e error) { err = e })
	c.settle()
	want := []string{v3lockpb.Lock_Lock_FullMethodName, pb.Lease_LeaseGrant_FullMethodName, pb.KV_Txn_FullMethodName}
	if err != nil || !slices.Equal(entered, want) {
		t.Errorf("entered %v, error %v", entered, err)
	}
	for _, r := range c.log[before:] {
		if who := logentry.CallerOf(r); who.User != "root" {
			t.Errorf("%v is proposed for %+v", r, who)
		}
	}
}

// A caller that may not do a thing raises no alarm by trying to.
func TestAdmitter_TheForbiddenRaisesNoAlarm(t *testing.T) {
	g, c := newAdmitter(), newCluster(t, 1)
	c.users(g)
	g.Limits.QuotaBytes = 1
	if err := unaryAt(&call.Put, &pb.PutRequest{Key: []byte("k")})(g, c.members[0], call.Caller{Token: "guest"}); !errors.Is(err, errForbidden) {
		t.Errorf("error %v", err)
	}
	if last := c.log[len(c.log)-1]; last.Alarm != nil {
		t.Errorf("%v was proposed", last)
	}
	if err := unaryAt(&call.Put, &pb.PutRequest{Key: []byte("k")})(g, c.members[0], call.Caller{Token: "root"}); !errors.Is(err, rpctypes.ErrGRPCNoSpace) {
		t.Errorf("error %v", err)
	}
}

// Who may not make a request puts nothing into the log, where it would cost every member.
func TestAdmitter_TheForbiddenNeverComesIntoTheLog(t *testing.T) {
	g, c := newAdmitter(), newCluster(t, 1)
	c.users(g)
	before := len(c.log)
	for _, token := range []string{"", "guest"} {
		want := errForbidden
		if token == "" {
			want = rpctypes.ErrGRPCUserEmpty
		}
		for name, ask := range map[string]func(*call.Admitter, *fakeMember, call.Caller) error{
			"put":        unaryAt(&call.Put, &pb.PutRequest{Key: []byte("k"), Value: make([]byte, 1<<20)}),
			"compaction": unaryAt(&call.Compact, &pb.CompactionRequest{Revision: 1}),
			"new role":   unaryAt(&call.RoleAdd, &pb.AuthRoleAddRequest{Name: "r"}),
			"new member": unaryAt(&call.MemberAdd, &pb.MemberAddRequest{PeerURLs: []string{"http://127.0.0.1:1"}}),
		} {
			if err := ask(g, c.members[0], call.Caller{Token: token}); !errors.Is(err, want) {
				t.Errorf("%s by %q: %v", name, token, err)
			}
		}
	}
	if now := len(c.log); now != before {
		t.Errorf("%d requests came into the log", now-before)
	}
}

// A member that does not know yet of a right refuses nobody for that.
func TestAdmitter_ANewRightCountsAtOnce(t *testing.T) {
	g, c := newAdmitter(), newCluster(t, 1)
	c.users(g)
	res := c.append(&pb.InternalRaftRequest{
		AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "guest", Role: "root"},
		Header:            &pb.RequestHeader{AuthRevision: statemachine.CertAuthRevision},
	})
	if res.Err != nil {
		t.Fatal(res.Err)
	}
	if err := unaryAt(&call.Put, &pb.PutRequest{Key: []byte("k")})(g, c.members[0], call.Caller{Token: "guest"}); err != nil {
		t.Errorf("a put is refused: %v", err)
	}
}

// foreign are tokens of another cluster, which rest on what this one will not know for long.
type foreign struct{ names }

func (foreign) Read(*statemachine.View, string) (logentry.Caller, error) {
	return logentry.Caller{}, call.ErrBehind
}

// A client that shows the token of another cluster is nobody. Where everybody may do everything, that is no fault.
func TestAdmitter_AForeignTokenCountsNothing(t *testing.T) {
	g, c := newAdmitter(), newCluster(t, 1)
	g.Tokens = foreign{}
	ask := func() error {
		return unaryAt(&call.Range, &pb.RangeRequest{Key: []byte("k")})(g, c.members[0], call.Caller{Token: "of another"})
	}
	if err := ask(); err != nil {
		t.Errorf("while authentication is off: %v", err)
	}
	g.Tokens = nil
	c.users(g)
	g.Tokens = foreign{}
	if err := ask(); !errors.Is(err, errStranger) {
		t.Errorf("while it is on: %v", err)
	}
	if who, behind := g.Preauthenticate(call.Caller{Token: "of another"}, c.members[0],
		false); !behind {
		t.Errorf("%+v is known, before the member has caught up", who)
	}
}

// What a client is told who stops waiting depends on what was waited for.
func TestAdmitter_CancellationErrorClients(t *testing.T) {
	other := errors.New("other")
	for _, c := range []struct {
		err  error
		way  call.Kind
		want error
	}{
		{call.ErrClientGone, call.Propose, rpctypes.ErrGRPCCanceled},
		{call.ErrClientDeadline, call.Propose, rpctypes.ErrGRPCTimeout},
		{call.ErrClientGone, call.Linearize, status.Error(codes.Canceled, "context canceled")},
		{call.ErrClientDeadline, call.TimeToLive, status.Error(codes.DeadlineExceeded, "context deadline exceeded")},
		{call.ErrClientDeadline, call.Work, status.Error(codes.DeadlineExceeded, "context deadline exceeded")},
		{other, call.Propose, other},
	} {
		if got := call.CancellationError(c.err, c.way); fmt.Sprint(got) != fmt.Sprint(c.want) {
			t.Errorf("%v, way %d: %v, want %v", c.err, c.way, got, c.want)
		}
	}
}
