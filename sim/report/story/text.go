package story

import (
	"encoding/binary"
	"fmt"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/observed"
)

// MessageText describes a Raft message, or returns "" for an uninformative one. The text is part
// of the playground's fingerprints.
func MessageText(m *raftpb.Message) string {
	choose := func(accepted, rejected string) string {
		if m.GetReject() {
			return rejected
		}
		return accepted
	}
	switch m.GetType() {
	case raftpb.MsgApp:
		e := m.GetEntries()
		if len(e) == 0 {
			return ""
		}
		return fmt.Sprintf("append %s, commit index %d", EntriesText(e[0].GetIndex(), e[len(e)-1].GetIndex()), m.GetCommit())
	case raftpb.MsgAppResp:
		return choose(fmt.Sprintf("log matches up to entry %d", m.GetIndex()),
			fmt.Sprintf("log mismatch before entry %d, reject hint %d", m.GetIndex()+1, m.GetRejectHint()))
	case raftpb.MsgPreVote:
		return fmt.Sprintf("pre-vote request, last entry %d of term %d", m.GetIndex(), m.GetLogTerm())
	case raftpb.MsgPreVoteResp:
		return choose("pre-vote granted", "pre-vote rejected")
	case raftpb.MsgVote:
		return fmt.Sprintf("vote request, last entry %d of term %d", m.GetIndex(), m.GetLogTerm())
	case raftpb.MsgVoteResp:
		return choose("vote granted", "vote rejected")
	case raftpb.MsgReadIndex:
		return fmt.Sprintf("ReadIndex request %s", readRoundText(m))
	case raftpb.MsgReadIndexResp:
		return fmt.Sprintf("ReadIndex response %s: entry %d", readRoundText(m), m.GetIndex())
	case raftpb.MsgTimeoutNow:
		return "leadership transfer: campaign now"
	case raftpb.MsgSnap:
		return fmt.Sprintf("snapshot of entry %d", m.GetSnapshot().GetMetadata().GetIndex())
	}
	return ""
}

// readRoundText names a ReadIndex round by its context: the requester's incarnation, and the
// round's number.
func readRoundText(m *raftpb.Message) string {
	context := m.GetContext()
	if e := m.GetEntries(); len(context) == 0 && len(e) > 0 {
		context = e[0].GetData()
	}
	if len(context) < 16 {
		return fmt.Sprintf("%x", context)
	}
	end := context[len(context)-16:]
	return fmt.Sprintf("%d.%d", binary.LittleEndian.Uint64(end), binary.LittleEndian.Uint64(end[8:]))
}

// EntriesText describes a range of log entries.
func EntriesText(first, last uint64) string {
	if first == last {
		return fmt.Sprintf("entry %d", first)
	}
	return fmt.Sprintf("entries %d to %d", first, last)
}

// Brief formats a duration with two or three digits.
func Brief(d time.Duration) string {
	switch {
	case d < 10*time.Millisecond:
		return fmt.Sprintf("%d.%d ms", d.Milliseconds(), d.Microseconds()/100%10)
	case d < time.Second:
		return fmt.Sprintf("%d ms", d.Milliseconds())
	case d < 10*time.Second:
		return fmt.Sprintf("%d.%d s", d.Milliseconds()/1000, d.Milliseconds()/100%10)
	}
	return fmt.Sprintf("%d s", d.Milliseconds()/1000)
}

// Text lazily formats a request or response as one short line.
type Text struct{ Message proto.Message }

func (t Text) String() string { return observed.FormatMessage(t.Message) }
