package explain

import (
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/request"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/report/story"
)

// logMessage adds a received peer message to the story. Heartbeats are omitted as noise.
func logMessage(s *cluster.Replica, from port.MemberID, payload []byte) {
	log := s.Cluster.Story
	sender := s.Cluster.NameOf(from)
	switch wire.MessageKind(payload) {
	case "raft":
	case "forward":
		e := story.NewEntry(core.LogEntry{Data: request.ForwardedBatch(payload)})
		log.SayOf(story.OfWork, "%s > %s: forwarded proposal: %s", sender, s.Name, e)
		return
	default:
		log.SayOf(story.OfWork, "%s > %s: %s", sender, s.Name, node.MessageText(payload))
		return
	}
	m := &raftpb.Message{}
	if proto.Unmarshal(payload[1:], m) != nil {
		return
	}
	if text := story.MessageText(m); text != "" {
		log.SayOf(story.OfWork, "%s > %s: %s (term %d)", sender, s.Name, text, m.GetTerm())
	}
}
