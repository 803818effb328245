package core

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Proposer appends to the Raft log on behalf of a component. Each done is called once, at the end
// of this turn or a later one. With Applied.Index zero, the outcome is unknown.
type Proposer interface {
	// Propose proposes a request at any member. It is retried across leader changes.
	Propose(rank Priority, request *pb.InternalRaftRequest, done func(Applied, error))
	// ProposeChange is Propose for a membership change.
	ProposeChange(c *logentry.MemberChange, patience Cancellation, done func(Applied, error))
	// ProposeInTerm proposes a request at the leader. It enters the log in this term, or never.
	ProposeInTerm(request *pb.InternalRaftRequest, done func(Applied, error))
	// ProposeFormat is ProposeInTerm for an upgrade of the cluster's format version.
	ProposeFormat(to format.Version, done func(Applied, error))
	// ProposeBackupNote is ProposeInTerm for the progress of the continuous backup.
	ProposeBackupNote(n *logentry.BackupNote, unixMs int64, done func(Applied, error))
}

// Applied is the result of a proposal.
type Applied struct {
	// Response is the request's response. Its header holds only the revision. It is nil if the
	// request was rejected.
	Response proto.Message
	// Index is the entry that contained the request, and Position its position in that entry. If
	// Index is zero, the request was not seen to be applied, and the error gives the reason.
	Index    uint64
	Position uint32
	// Term is the member's term at the time of the response.
	Term uint64
}
