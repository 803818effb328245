package story

import (
	"bytes"
	"fmt"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// Entry is an entry of the log, as a story tells it.
type Entry struct {
	Term     uint64
	Data     []byte
	Requests []*pb.InternalRaftRequest
	Text     string        // of an entry without requests
	Proposer port.MemberID // 0: nobody
}

// NewEntry decodes an entry.
func NewEntry(e node.LogEntry) *Entry {
	one := &Entry{Term: e.Term, Data: bytes.Clone(e.Data), Text: "raft's own"}
	if len(e.Data) == 0 {
		return one
	}
	b, err := statemachine.Decode(e.Data, format.Newest)
	switch {
	case err != nil && proto.Unmarshal(e.Data, &raftpb.ConfChange{}) == nil:
		one.Text = "changes raft's members"
	case err != nil:
		one.Text = "can't be read: " + err.Error()
	case b.Raise != 0:
		one.Text = fmt.Sprintf("raises the format version to %d", b.Raise)
	case b.Note != nil:
		one.Text = b.Note.String()
	case b.Change != nil:
		one.Text = "changes the membership"
	default:
		one.Requests, one.Proposer = b.Requests, port.MemberID(b.Proposer)
	}
	return one
}

func (e *Entry) String() string {
	if len(e.Requests) == 0 {
		return e.Text
	}
	var texts []string
	for _, r := range e.Requests {
		texts = append(texts, linearizability.Text(r))
	}
	return strings.Join(texts, "; ")
}
