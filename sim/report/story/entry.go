package story

import (
	"bytes"
	"fmt"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Entry is a Raft log entry, decoded for a story. Its text is part of the playground's
// fingerprints.
type Entry struct {
	Term     uint64
	Data     []byte
	Requests []*pb.InternalRaftRequest
	Text     string        // describes an entry without requests
	Proposer port.MemberID // 0 if none
}

// NewEntry decodes an entry.
func NewEntry(e core.LogEntry) *Entry {
	entry := &Entry{Term: e.Term, Data: bytes.Clone(e.Data), Text: "no-op"}
	if len(e.Data) == 0 {
		return entry
	}
	b, err := logentry.Decode(e.Data, format.Newest)
	switch {
	case err != nil && proto.Unmarshal(e.Data, &raftpb.ConfChange{}) == nil:
		entry.Text = "Raft configuration change"
	case err != nil:
		entry.Text = "undecodable: " + err.Error()
	case b.Raise != 0:
		entry.Text = fmt.Sprintf("format upgrade to version %d", b.Raise)
	case b.Note != nil:
		entry.Text = b.Note.String()
	case b.Change != nil:
		entry.Text = "membership change"
	default:
		entry.Requests = b.Requests
		entry.Proposer = port.MemberID(b.Proposer)
	}
	return entry
}

func (e *Entry) String() string {
	if len(e.Requests) == 0 {
		return e.Text
	}
	var texts []string
	for _, r := range e.Requests {
		texts = append(texts, observed.FormatMessage(r))
	}
	return strings.Join(texts, "; ")
}
