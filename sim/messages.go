package sim

import (
	"encoding/binary"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
)

// tellMessage tells of a message that a member takes: of elections, of entries, of reads. Heartbeats are too many, and say nothing by themselves.
func (s *seat) tellMessage(from port.MemberID, payload []byte) {
	story := &s.run.story
	if !story.telling {
		return
	}
	s.hears(from)
	sender := s.run.nameOf(from)
	switch node.MessageKind(payload) {
	case "raft":
	case "forward":
		e := newAppliedEntry(node.LogEntry{Data: node.ForwardedBatch(payload)})
		story.sayOf(ofWork, "%s > %s: please propose: %s", sender, s.name, e)
		return
	default:
		story.sayOf(ofWork, "%s > %s: %s", sender, s.name, node.MessageText(payload))
		return
	}
	m := &raftpb.Message{}
	if proto.Unmarshal(payload[1:], m) != nil {
		return
	}
	if text := messageText(m); text != "" {
		story.sayOf(ofWork, "%s > %s: %s (term %d)", sender, s.name, text, m.GetTerm())
	}
}

func messageText(m *raftpb.Message) string {
	verdict := func(yes, no string) string {
		if m.GetReject() {
			return no
		}
		return yes
	}
	switch m.GetType() {
	case raftpb.MsgApp:
		e := m.GetEntries()
		if len(e) == 0 {
			return ""
		}
		return fmt.Sprintf("append %s; committed is %d", entriesText(e[0].GetIndex(), e[len(e)-1].GetIndex()), m.GetCommit())
	case raftpb.MsgAppResp:
		return verdict(fmt.Sprintf("I have all up to entry %d", m.GetIndex()),
			fmt.Sprintf("I lack what comes before entry %d, and have up to %d", m.GetIndex()+1, m.GetRejectHint()))
	case raftpb.MsgPreVote:
		return fmt.Sprintf("would you vote for me? I have up to entry %d of term %d", m.GetIndex(), m.GetLogTerm())
	case raftpb.MsgPreVoteResp:
		return verdict("I would vote for you", "I would not vote for you")
	case raftpb.MsgVote:
		return fmt.Sprintf("vote for me; I have up to entry %d of term %d", m.GetIndex(), m.GetLogTerm())
	case raftpb.MsgVoteResp:
		return verdict("you have my vote", "you don't have my vote")
	case raftpb.MsgReadIndex:
		return fmt.Sprintf("which entry must read round %s wait for?", roundText(m))
	case raftpb.MsgReadIndexResp:
		return fmt.Sprintf("read round %s must wait for entry %d", roundText(m), m.GetIndex())
	case raftpb.MsgTimeoutNow:
		return "stand for election now"
	case raftpb.MsgSnap:
		return fmt.Sprintf("snapshot of entry %d", m.GetSnapshot().GetMetadata().GetIndex())
	}
	return ""
}

// roundText names a round of reads, by the context that raft carries for it: the asking member's incarnation, and the round's number in it.
func roundText(m *raftpb.Message) string {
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

func entriesText(first, last uint64) string {
	if first == last {
		return fmt.Sprintf("entry %d", first)
	}
	return fmt.Sprintf("entries %d to %d", first, last)
}
