package wire

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/port"
)

// An empty MsgApp must not overtake one with entries.
func TestRaftClass_AppendsKeepTheirOrder(t *testing.T) {
	full := &raftpb.Message{Type: raftpb.MsgApp.Enum(), Entries: []*raftpb.Entry{{}}}
	empty := &raftpb.Message{Type: raftpb.MsgApp.Enum()}
	if RaftClass(full) != port.Normal || RaftClass(empty) != port.Normal {
		t.Errorf("with entries %v, without %v", RaftClass(full), RaftClass(empty))
	}
	if beat := (&raftpb.Message{Type: raftpb.MsgHeartbeat.Enum()}); RaftClass(beat) != port.Urgent {
		t.Error("a heartbeat waits for others")
	}
}
