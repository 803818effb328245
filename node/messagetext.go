package node

import (
	"github.com/detcd/detcd/node/internal/lease"
	"github.com/detcd/detcd/node/internal/membership"
	"github.com/detcd/detcd/node/internal/wire"
)

// MessageText tells what an encoded message says, in words, for traces and stories. It has only a kind for messages of raft and for those with a content that
// has readers of its own.
func MessageText(payload []byte) string {
	kind := MessageKind(payload)
	payload, _, _ = wire.Unseal(payload)
	switch kind {
	case "lease", "lease-answer":
		if text, err := lease.Describe(payload); err == nil {
			return text
		}
	case "newborn":
		return "my disk is empty: does the cluster live, and does it know me?"
	case "newborn-answer":
		if text, err := membership.DescribeProbeResp(payload); err == nil {
			return text
		}
	}
	return kind
}
