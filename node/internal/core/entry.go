package core

import (
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// DecodeEntry returns what an entry of the log proposes; nil for one that has no effect, such as raft writes at the beginning of a term. known is the newest format version that is read.
func DecodeEntry(e *raftpb.Entry, known format.Version) (envelope *statemachine.Envelope, err error) {
	if e.GetType() != raftpb.EntryNormal {
		cc := &raftpb.ConfChange{}
		if err = proto.Unmarshal(e.GetData(), cc); err == nil {
			envelope, err = statemachine.DecodeChange(ChangeKind(cc.GetType()), cc.GetNodeId(), cc.GetContext(), known)
		}
	} else if len(e.GetData()) > 0 {
		envelope, err = statemachine.Decode(e.GetData(), known)
		if err == nil && envelope.Change != nil {
			envelope = nil // such a change is raft's too, and this entry is none of raft's
		}
	}
	return envelope, err
}
