package call_test

import (
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/health"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// newerTokens treats the token "newer" as issued after the member's state.
type newerTokens struct{ names }

func (n newerTokens) Read(v *statemachine.View, token string) (logentry.Caller, error) {
	if token == "newer" {
		return logentry.Caller{}, call.ErrBehind
	}
	return n.names.Read(v, token)
}

// starter begins a call. It returns its first need other than a backoff, or Finished and its error.
type starter func(*call.Admitter, *fakeMember, call.Caller) (call.Kind, error)

func starterOf[Req, Resp any](u *call.Unary[Req, Resp], r Req) starter {
	return func(g *call.Admitter, m *fakeMember, who call.Caller) (call.Kind, error) {
		var p call.Pending[Req, Resp]
		defer p.Release()
		p.Begin(g, m, who, u, r)
		if p.Next().Kind == call.Backoff {
			p.Resume(call.Result{})
		}
		_, _, err := p.Response()
		return p.Next().Kind, err
	}
}

func TestRedirect_CoversCallsThatWaitForAuthState(t *testing.T) {
	mark.Named("stale auth state makes a call wait for an unhealthy member").Expect(t)
	g, c := withPasswords(t)
	g.Tokens = newerTokens{}
	renew := starterOf(&call.LeaseKeepAlive, &pb.LeaseKeepAliveRequest{ID: 1})
	read := starterOf(&call.Range, &pb.RangeRequest{Key: []byte("k"), Serializable: true})
	status := starterOf(&call.Status, &pb.StatusRequest{})
	const redirected = call.Finished
	for _, test := range []struct {
		name    string
		start   starter
		token   string
		retries bool
		lag     time.Duration
		want    call.Kind
	}{
		{"a renewal with a known token", renew, "root", true, health.Forever, call.Renew},
		{"a renewal with a newer token", renew, "newer", true, health.Forever, redirected},
		{"a renewal that the state denies", renew, "", true, health.Forever, redirected},
		{"a renewal at a slight lag", renew, "newer", true, time.Second, call.Linearize},
		{"a renewal without retries", renew, "newer", false, health.Forever, call.Linearize},
		{"a read with a known token", read, "root", true, health.Forever, call.Work},
		{"a read with a newer token", read, "newer", true, health.Forever, redirected},
		{"a read at a slight lag", read, "newer", true, time.Second, call.Linearize},
		{"a read without retries", read, "newer", false, health.Forever, call.Linearize},
		{"a call about this member", status, "newer", true, health.Forever, call.Linearize},
	} {
		m := c.members[0]
		m.health = health.Verdict{Cause: node.Lagging, Wait: test.lag}
		got, err := test.start(g, m, call.Caller{Token: test.token, Retries: test.retries})
		if got != test.want || (err == core.ErrNotProposable) != (test.want == redirected) {
			t.Errorf("%s: got need %d and error %v, want need %d", test.name, got, err, test.want)
		}
	}
}

// A renewal needs no disk, so only the link decides.
func TestRedirect_AFullMemberRenewsLeases(t *testing.T) {
	g, c := withPasswords(t)
	renew := starterOf(&call.LeaseKeepAlive, &pb.LeaseKeepAliveRequest{ID: 1})
	for _, test := range []struct {
		besides           health.Cause
		slowLink, retries bool
		want              error
	}{
		{node.Healthy, false, true, nil},
		{node.NoQuorum, true, true, nil},
		{node.NoQuorum, false, true, core.ErrNotProposable},
		{node.NoQuorum, false, false, nil},
	} {
		m := c.members[0]
		m.health = health.Verdict{
			Cause: node.DiskFull, Secondary: test.besides, SlowLink: test.slowLink, Wait: health.Forever,
		}
		need, err := renew(g, m, call.Caller{Token: "root", Retries: test.retries})
		if err != test.want || (need == call.Renew) != (err == nil) {
			t.Errorf("%+v: got need %d and error %v", test, need, err)
		}
	}
}
