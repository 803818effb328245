package logentry

import (
	"encoding/json"
	"fmt"

	"github.com/detcd/detcd/statemachine/codec"
	"github.com/detcd/detcd/statemachine/format"
)

// This file implements format version 1, that of detcd 0.1.0. Every cluster still begins with it:
// the entries that add its initial members are written before any format upgrade.
//
// The payload of a normal entry is a batch, without callers or a trace:
//
//	byte    format version, 1
//	varint  proposer, incarnation, sequence, number of requests
//	for each request: varint length, etcdserverpb.InternalRaftRequest
//
// A Raft configuration change carries the member as JSON, and has no origin. detcd 0.1.0 proposes
// such changes only to bootstrap a cluster.

// legacyMember is the context of a configuration change.
type legacyMember struct {
	ID       uint64   `json:"id"`
	Name     string   `json:"name"`
	PeerURLs []string `json:"peerURLs"`
}

func (e *Proposal) encodeLegacy() []byte {
	if e.Change != nil {
		m := &e.Change.Member
		b, err := json.Marshal(legacyMember{ID: m.ID, Name: m.Name, PeerURLs: m.PeerURLs})
		if err != nil || e.Origin != (Origin{}) {
			panic(fmt.Sprintf("statemachine: a change of the membership has no origin in "+
				"format version 1: %+v: %v", e.Origin, err))
		}
		return b
	}
	out := append(make([]byte, 0, e.sizeHint()), byte(format.Batches))
	return appendRequests(e.Origin.append(out), e.Requests)
}

func decodeLegacy(data []byte) (*Proposal, error) {
	d := codec.NewDecoder(data[1:])
	e := &Proposal{version: format.Batches, Origin: decodeOrigin(d)}
	return e, e.decodeRequests(d, nil)
}

// isLegacyChange reports whether the context of a configuration change is JSON or empty.
func isLegacyChange(context []byte) bool { return len(context) == 0 || context[0] == '{' }

// decodeLegacyChange builds a proposal from the kind, member ID and context of a configuration
// change.
func decodeLegacyChange(kind MemberChangeKind, id MemberID, context []byte) (*Proposal, error) {
	var m legacyMember
	if len(context) > 0 {
		err := json.Unmarshal(context, &m)
		if err != nil {
			return nil, fmt.Errorf("statemachine: the member in a configuration change: %w", err)
		}
	}
	member := MemberInfo{ID: id, Name: m.Name, PeerURLs: m.PeerURLs}
	change := &MemberChange{Kind: kind, Member: member}
	return &Proposal{version: format.Batches, Change: change}, nil
}
