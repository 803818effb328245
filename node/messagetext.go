package node

// MessageText tells what an encoded message says, in words, for traces and stories. It has only a kind for messages of raft and for those with a content that
// has readers of its own.
func MessageText(payload []byte) string {
	kind := MessageKind(payload)
	switch kind {
	case "lease", "lease-answer":
		if text, err := describeLease(payload); err == nil {
			return text
		}
	case "newborn":
		return "my disk is empty: does the cluster live, and does it know me?"
	case "newborn-answer":
		if text, err := describeProbeResponse(payload); err == nil {
			return text
		}
	}
	return kind
}
