package call

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine"
)

// The long-lived streams. Package watch implements watches. Each request of a keep-alive stream is
// a LeaseKeepAlive.
var (
	// WatchStream is Watch.Watch. Each watch, like each renewal, is authorized separately, as a
	// stream may outlive a permission.
	WatchStream = Stream{Method: pb.Watch_Watch_FullMethodName, Anonymous: true, Bytes: streamBytes}
	// KeepAliveStream is Lease.LeaseKeepAlive. It is never refused for lack of memory, as leases
	// would then expire.
	KeepAliveStream = Stream{Method: pb.Lease_LeaseKeepAlive_FullMethodName, Anonymous: true}
)

// MayWatch returns the function that authorizes a watch stream's key ranges (watch.Options.May).
// The client sends its token once, when it opens the stream. As in etcd, the token is verified for
// each new watch, so an expired one creates none. A running watch outlives its token, but not a
// password change.
func (g *Gate) MayWatch(caller Caller) func(v *statemachine.View, key, end []byte, creating bool) error {
	identity := caller.Caller
	return func(v *statemachine.View, key, end []byte, creating bool) error {
		if on, _ := v.Auth(); !on {
			return nil
		}
		if (creating || identity == statemachine.Caller{}) && caller.Token != "" && g.Tokens != nil {
			user, err := g.Tokens.Read(v, caller.Token)
			if err != nil {
				return err
			}
			identity = user
		}
		return v.Access(identity).Read(key, end)
	}
}
