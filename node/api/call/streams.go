package call

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// The long-lived streams. Package watch implements watches. Each request of a keep-alive stream is
// a LeaseKeepAlive.
var (
	// WatchStream is Watch.Watch. Each watch, like each renewal, is authorized separately, as a
	// stream may outlive a permission.
	WatchStream = Stream{Method: pb.Watch_Watch_FullMethodName, Anonymous: true}
	// KeepAliveStream is Lease.LeaseKeepAlive.
	KeepAliveStream = Stream{Method: pb.Lease_LeaseKeepAlive_FullMethodName, Anonymous: true}
)

// ClientLibrary is a kind of client library. It decides how the end of a watch must be reported.
type ClientLibrary uint8

const (
	// OtherLibrary reports a cancellation. Node's etcd3 needs one: it resumes a failed stream for
	// ever.
	OtherLibrary ClientLibrary = iota
	// GoLibrary may be clientv3. That hides the cancellation of a running watch, and resumes a
	// stream that is unavailable.
	GoLibrary
	// PythonLibrary may be python-etcd3. That also hides a refusal. It resumes nothing, and its
	// watch_once takes a progress notification for an event.
	PythonLibrary
)

// WatchAuthorizer authorizes the key ranges of one watch stream. The client sends its token once,
// when it opens the stream. As in etcd, the token is verified for each new watch, so an expired one
// creates none. A running watch outlives its token, but not its password.
type WatchAuthorizer struct {
	tokens Tokens
	token  string
	login  statemachine.Login

	sharedKey sharedKeyLogin
}

// NewWatchAuthorizer returns the authorizer for a caller's stream.
func (g *Admitter) NewWatchAuthorizer(caller Caller) *WatchAuthorizer {
	login := statemachine.Login{Caller: caller.Caller}
	return &WatchAuthorizer{tokens: g.Tokens, token: caller.Token, login: login}
}

// Authorize is the stream's watch.Options.Authorize.
func (a *WatchAuthorizer) Authorize(v *statemachine.View, key, end []byte, creating bool) error {
	if on, _ := v.Auth(); !on {
		return nil
	}
	if (creating || a.login.Caller == logentry.Caller{}) && a.token != "" && a.tokens != nil {
		user, err := a.tokens.Read(v, a.token)
		if err != nil {
			return err
		}
		a.login.Caller = user
		a.sharedKey.observe(v, a.tokens, a.token)
	}
	if err := a.sharedKey.check(v); err != nil {
		return err
	}
	access := a.login.Access(v)
	if creating {
		access = v.Access(a.login.Caller)
	}
	return access.Read(key, end)
}

// IdentityInvalid reports whether the stream has no identity that v accepts, for a reason other
// than the age of its token.
func (a *WatchAuthorizer) IdentityInvalid(v *statemachine.View) bool {
	err := v.Access(a.login.Caller).Known()
	return a.sharedKey.check(v) != nil || err != nil && err != rpctypes.ErrGRPCPermissionDenied
}
