package node

import (
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
)

// Raft does not look whom a message is for. A network that delivers to the wrong member, such as one at an address that was given to another, must do no harm.
func TestPeers_AMessageForAnotherMemberIsDropped(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect(1)
	f := c.testMember(3)
	c.run(time.Second)
	// It asks a follower to be elected at once.
	handOver := func(from, to port.MemberID) []byte {
		return wire.EncodeRaft(&raftpb.Message{Type: raftpb.MsgTimeoutNow.Enum(), From: new(uint64(from)), To: new(uint64(to)), Term: new(l.member.env.Term())})
	}
	for name, message := range map[string][]byte{"for another": handOver(1, 2), "of another": handOver(2, 3)} {
		f.receive(1, message)
		if f.member.env.Role() != core.Follower || f.member.env.Leader() != 1 {
			t.Errorf("%s: the member is a %v, its leader is %d", name, f.member.env.Role(), f.member.env.Leader())
		}
	}
	if n := len(f.lines[port.Warn]); n != 2 {
		t.Errorf("%d warnings, want 2: %q", n, f.lines[port.Warn])
	}
	f.receive(1, handOver(1, 3))
	if f.member.env.Role() == core.Follower {
		t.Error("the message does nothing even where it belongs, so that this test shows nothing")
	}
}
