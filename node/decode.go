package node

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// DecodeEntry returns the decoded payload of a Raft entry, or nil if the entry has no effect. known
// is the newest format version to accept.
func DecodeEntry(e *raftpb.Entry, known format.Version) (*logentry.Proposal, error) {
	p, err := core.DecodeStrict(e, known, nil)
	return p.Proposal, err
}
