package call_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// slowSecrets are hashes that are the passwords themselves. check is called as one is looked at, which may take long. refused,
// unless nil, is told with what hashes logins were refused.
type slowSecrets struct {
	check   func()
	refused *[]string
}

func (slowSecrets) Hash(password string, _ []byte) ([]byte, error) { return []byte(password), nil }
func (slowSecrets) IsCached([]byte, string) bool                   { return false }
func (slowSecrets) Key() string                                    { return "key" }
func (s slowSecrets) Matches(hash []byte, password string) bool {
	s.check()
	return string(hash) == password
}

// Refuse is asked with the hash of somebody who is there, or with none.
func (s slowSecrets) Refuse(hash []byte, _ string) {
	s.check()
	if s.refused != nil {
		*s.refused = append(*s.refused, string(hash))
	}
}

// login carries an Authenticate as the API server does, and has the member go on before each piece
// of work.
func login(g *call.Admitter, m *fakeMember, name, password string, meanwhile func()) (*pb.AuthenticateResponse, error) {
	var p call.Pending[*pb.AuthenticateRequest, *pb.AuthenticateResponse]
	defer p.Release()
	p.Begin(g, m, call.Caller{}, &call.Authenticate, &pb.AuthenticateRequest{Name: name, Password: password})
	for need := p.Next(); need.Kind != call.Finished; need = p.Next() {
		var r call.Result
		if need.Kind == call.Linearize {
			r.View = m.AcquireView()
		} else {
			meanwhile()
		}
		p.Resume(r)
	}
	resp, _, err := p.Response()
	return resp, err
}

func withPasswords(t *testing.T) (*call.Admitter, *fakeCluster) {
	g, c := newAdmitter(), newCluster(t, 1)
	if err := c.append(&pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: "alice", HashedPassword: "right"}}).Err; err != nil {
		t.Fatal(err)
	}
	c.users(g)
	return g, c
}

// While passwords are checked, which many may wait for, no view is held: compaction could free nothing.
func TestAuthenticate_HoldsNoViewWhileItIsSlow(t *testing.T) {
	g, c := withPasswords(t)
	m := c.members[0]
	g.Secrets = slowSecrets{check: func() {
		if others, _ := m.machine.PinnedViews(); others > 0 {
			t.Errorf("%d old views are held", others)
		}
	}}
	change := func() {
		r := &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("k")}}
		statemachine.MemberCaller.Sign(r)
		c.append(r)
		c.settle()
	}
	if resp, err := login(g, m, "alice", "right", change); err != nil || resp.GetToken() != "alice" {
		t.Errorf("the right password: %v, error %v", resp, err)
	}
	for _, user := range []string{"alice", "nobody"} {
		if _, err := login(g, m, user, "wrong", change); !errors.Is(err, rpctypes.ErrGRPCAuthFailed) {
			t.Errorf("a wrong password of %s: %v", user, err)
		}
	}
}

// How long it takes to refuse a login does not tell that there is no such user: it takes as long as for somebody who is there.
func TestAuthenticate_SomebodyStandsForAUserWhoIsNotThere(t *testing.T) {
	g, c := withPasswords(t)
	var refused []string
	g.Secrets = slowSecrets{check: func() {}, refused: &refused}
	for _, name := range []string{"aaron", "zoe"} {
		if _, err := login(g, c.members[0], name, "right", func() {}); !errors.Is(err, rpctypes.ErrGRPCAuthFailed) {
			t.Errorf("%s logs in: %v", name, err)
		}
	}
	if want := []string{"right", "right"}; !slices.Equal(refused, want) { // the only hash
		t.Errorf("refused as slowly as the hashes %q, want %q", refused, want)
	}
}

// A password that was right as it was checked, and is another one by now, gives no token.
// anyPassword is secrets for which every password matches.
type anyPassword struct{ slowSecrets }

func (anyPassword) Matches([]byte, string) bool { return true }

func TestAuthenticate_RefusesTheEmptyPassword(t *testing.T) {
	g, c := withPasswords(t)
	g.Secrets = anyPassword{}
	for _, password := range []string{"", "\x00", strings.Repeat("\x00", 72) + "ignored"} {
		_, err := login(g, c.members[0], "alice", password, func() {})
		if err != rpctypes.ErrGRPCAuthFailed {
			t.Errorf("%q: the error is %v", password, err)
		}
	}
}

func TestAuthenticate_ThePasswordChangesMeanwhile(t *testing.T) {
	g, c := withPasswords(t)
	g.Secrets = slowSecrets{check: func() {}}
	change := func() {
		r := &pb.InternalRaftRequest{AuthUserChangePassword: &pb.AuthUserChangePasswordRequest{Name: "alice", HashedPassword: "new"}}
		statemachine.MemberCaller.Sign(r)
		c.append(r)
		c.settle()
	}
	if resp, err := login(g, c.members[0], "alice", "right", change); !errors.Is(err, rpctypes.ErrGRPCAuthFailed) {
		t.Errorf("%v, error %v", resp, err)
	}
}

func errorOf[Req, Resp any](
	g *call.Admitter, m *fakeMember, who call.Caller, u *call.Unary[Req, Resp], r Req,
) (err error) {
	var p call.Pending[Req, Resp]
	defer p.Release()
	for p.Begin(g, m, who, u, r); p.Next().Kind == call.Linearize; {
		p.Resume(call.Result{View: m.AcquireView()})
	}
	if need := p.Next(); need.Kind == call.Work {
		p.Resume(call.Result{})
	}
	_, _, err = p.Response()
	return err
}

func TestCertificate_WithoutAUserMayMonitor(t *testing.T) {
	g, c := withPasswords(t)
	m := c.members[0]
	who := call.Caller{Caller: logentry.Caller{User: "probe", AuthRevision: statemachine.CertAuthRevision}}
	err := errors.Join(errorOf(g, m, who, &call.Status, &pb.StatusRequest{}),
		errorOf(g, m, who, &call.LeaseGrant, &pb.LeaseGrantRequest{TTL: 10}))
	if err != nil {
		t.Error(err)
	}
	for _, err := range []error{
		errorOf(g, m, who, &call.Put, &pb.PutRequest{Key: []byte("k")}),
		errorOf(g, m, who, &call.Alarm, &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE}),
	} {
		if !errors.Is(err, rpctypes.ErrGRPCPermissionDenied) {
			t.Errorf("got %v, want permission denied", err)
		}
	}
}
