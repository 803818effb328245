package fault

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
)

var markStaleResponse = mark.Rare("a response to an earlier incarnation arrives for a request with the same sequence number")

// staleResponses replays a response to a later process of the requester, just when that process
// sends a request with the same sequence number. Each process restarts its numbering, but such
// collisions hardly ever happen by chance.
type staleResponses struct {
	*Injector
	responses map[requestKey]savedResponse // never iterated
	session   *client.Session
}

// requestKey matches a response with its request, ignoring the incarnation.
type requestKey struct {
	requester, responder port.MemberID
	kind, sequence       string
}

type savedResponse struct {
	payload []byte
	starts  int // the requester's Replica.Starts when the response was sent
}

// sequenceFields locates the sequence number in each kind of request and response: see
// node/wire/kind.go and node/storage/transfer/wire.go. An uninitialized member ("newborn") has
// only one request.
var sequenceFields = map[string]struct {
	requestKind string
	from, to    int
}{
	"lease": {"lease", 17, 25}, "lease-answer": {"lease", 9, 17},
	"ready": {"ready", 9, 17}, "ready-answer": {"ready", 9, 17},
	"chunk": {"chunk", 1, 5}, "chunk-ack": {"chunk", 1, 5},
	"newborn": {"newborn", 0, 0}, "newborn-answer": {"newborn", 0, 0},
}

// parseSequence returns the request kind and sequence number of a request or response. kind is
// empty for other messages.
func parseSequence(payload []byte) (kind, sequence string, isRequest bool) {
	kind = wire.MessageKind(payload)
	if field, ok := sequenceFields[kind]; ok {
		return field.requestKind, string(payload[field.from:field.to]), kind == field.requestKind
	}
	m := check.RaftOf(payload, raftpb.MsgReadIndex, raftpb.MsgReadIndexResp)
	if m == nil {
		return "", "", false
	}
	context := m.GetEntries()[0].GetData() // see node/request/reads.go
	return "read", string(context[len(context)-8:]), m.GetType() == raftpb.MsgReadIndex
}

func newStaleResponses(in *Injector) actions {
	r := &staleResponses{in, map[requestKey]savedResponse{}, in.clients.AddSession("echoes", client.SessionIDs+800)}
	in.On.Sent.Add(r.handleSent)
	return actions{inject: r.restartTwice}
}

// handleSent saves a response, or replays a saved one for a matching request.
func (r *staleResponses) handleSent(m cluster.Message) {
	kind, sequence, isRequest := parseSequence(m.Payload)
	p, from := m.From, m.From.Replica.Peer.ID
	// A member that loses its state may reuse an incarnation. It can then recognize a stale
	// response only while it is uninitialized (message kind "newborn").
	if kind == "" || r.Healed || kind != "newborn" && mayRepeatIncarnation(r.Injector) {
		return
	}
	if !isRequest {
		if to, err := r.ReplicaOf(r.NameOf(m.To)); err == nil {
			r.responses[requestKey{m.To, from, kind, sequence}] = savedResponse{m.Payload, to.Starts}
		}
		return
	}
	key := requestKey{from, m.To, kind, sequence}
	if old, ok := r.responses[key]; ok && old.starts < p.Replica.Starts {
		delete(r.responses, key)
		p.Replica.Host.Do(0, world.Fault, func() {
			markStaleResponse.Hit()
			r.Story.Say("%s receives a stale response that %s sent to its process %d (%s)",
				p.Replica.Name, r.NameOf(m.To), old.starts, kind)
			p.Member.Receive(m.To, old.payload)
		})
	}
}

// restartTwice restarts a member twice in quick succession, usually under the same leader. Both
// processes get the same requests as soon as they know the leader.
func (r *staleResponses) restartTwice(f *injection) bool {
	s, downtime := f.anyMember("who"), f.duration()
	if !isHealthy(s) || s == r.Leader() || mayRepeatIncarnation(r.Injector) {
		return false
	}
	r.restart(s, 0, func() { r.restart(s, downtime, func() {}) })
	return true
}

func (r *staleResponses) restart(s *cluster.Replica, downtime time.Duration, done func()) {
	if r.Healed || !isHealthy(s) {
		return
	}
	r.Story.Highlight("%s is killed, to test stale responses after its restart", s.Name)
	s.Crash(false)
	s.StartAfter(downtime)
	r.sendRequestsWhenReady(s, r.World.Now()+downtime+2*r.Setup.ElectionTimeout(), done)
}

// sendRequestsWhenReady sends a read and a lease query to a member once it has a leader.
func (r *staleResponses) sendRequestsWhenReady(s *cluster.Replica, until time.Duration, done func()) {
	r.Effects.After(5*time.Millisecond, func() {
		c := r.session
		switch {
		case r.World.Now() > until || r.clients.HistoryFull():
		case s.Process == nil || s.Process.Member.Status().Leader == 0 || c.Op >= 0:
			r.sendRequestsWhenReady(s, until, done)
		default:
			c.At, c.Calls.At = s, s
			if lease := r.newestLease(); lease != nil {
				c.TimeToLiveOf(lease, false)
			}
			c.Ask(&pb.RangeRequest{Key: []byte(client.AuditKey)}, func(int, bool) {
				r.After(r.Setup.Node.TickInterval, done)
			})
		}
	})
}

func (r *staleResponses) newestLease() (newest *leases.Record) {
	for _, l := range r.clients.Leases {
		if l.Grant.Outcome == observed.Succeeded {
			newest = l
		}
	}
	return newest
}
