package node

import (
	"runtime"
	"testing"
	"weak"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

// Decoded entries refer to their message. The state must copy what it keeps of them.
func TestDecodedEntries_TheStateKeepsNoPayloadAlive(t *testing.T) {
	c := newCluster(t, 3, func(c *core.Config) { c.CatchUpEntries = 1 })
	l := c.elect(1).raised()
	for _, s := range c.members {
		s.deaf = true
	}
	payloads := map[string]weak.Pointer[byte]{}
	for name, r := range map[string]*pb.InternalRaftRequest{
		"small": putValue("small", "v"),
		"large": putValue("large", incompressible(1, 20_000)),
		"txn":   putIf(pb.Compare_NOT_EQUAL),
		"lease": grant(7, 1000),
		"user":  {AuthUserAdd: &pb.AuthUserAddRequest{Name: "user", HashedPassword: "aGFzaA=="}},
		"role":  {AuthRoleAdd: &pb.AuthRoleAddRequest{Name: "role"}},
	} {
		c.lose = func(_, to port.MemberID, payload []byte) bool {
			if to == 2 && isAppend(payload) {
				payloads[name] = weak.Make(&payload[0])
			}
			return false
		}
		l.apply(r)
	}
	c.lose = nil
	l.fill(300)
	c.run(tick)
	runtime.GC()
	for name, p := range payloads {
		if p.Value() != nil {
			t.Errorf("the message with %q is still referenced", name)
		}
	}
	runtime.KeepAlive(c)
}
