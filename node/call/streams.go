package call

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine"
)

// Streams that go on for as long as their clients like. What a watch means is package watch's; each message of a keep-alive stream is a LeaseKeepAlive.
var (
	// The caller is judged for each watch, and for each renewal: a stream may outlive what its caller may do.
	WatchStream = Stream{Method: pb.Watch_Watch_FullMethodName, Anonymous: true, Bytes: streamBytes}
	// Leases would end if their renewals were refused for want of memory.
	KeepAliveStream = Stream{Method: pb.Lease_LeaseKeepAlive_FullMethodName, Anonymous: true}
)

// MayWatch is what a stream of watches asks whether its client may see a range of keys
// (watch.Options.May). The client shows its token once, when it opens the stream. As in etcd, the
// token is read anew for each watch that begins, and one that has ended begins none. A watch that
// runs outlives its token, but not a change of the password.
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
