package node

import (
	"github.com/detcd/detcd/node/lease"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/wire"
)

// MessageText describes a peer message for traces and stories. It returns only the kind for Raft
// messages, and for those that have their own decoders.
func MessageText(payload []byte) string {
	kind := wire.MessageKind(payload)
	payload, _, _ = wire.Unseal(payload)
	switch kind {
	case "lease", "lease-answer":
		if text, err := lease.Describe(payload); err == nil {
			return text
		}
	case "newborn":
		return "bootstrap probe from an uninitialized member"
	case "newborn-answer":
		if text, err := membership.DescribeProbeResp(payload); err == nil {
			return text
		}
	}
	return kind
}
