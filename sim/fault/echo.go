package fault

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
)

var markStaleResponse = mark.Rare("an answer to a member's former run meets a question of the same number")

// staleResponses are answers that come once more: to a later run of the member, just when that has asked
// its question of the same number. Each run counts from the start, but by chance alone the two would
// hardly ever meet.
type staleResponses struct {
	*Injector
	responses map[requestKey]savedResponse // looked up, never ranged
	session   *client.Session
}

// requestKey is what a question and its answer have in common, apart from the run.
type requestKey struct {
	requester, responder port.MemberID
	kind, sequence       string
}

type savedResponse struct {
	payload []byte
	starts  int // of the asker, when the answer left
}

// sequenceFields says of each kind of question, and of its answer, which bytes are its number: see
// node/internal/wire/kind.go and node/transfer/wire.go. A newborn has only one question.
var sequenceFields = map[string]struct {
	requestKind string
	from, to    int
}{
	"lease": {"lease", 17, 25}, "lease-answer": {"lease", 9, 17},
	"ready": {"ready", 9, 17}, "ready-answer": {"ready", 9, 17},
	"chunk": {"chunk", 1, 5}, "chunk-ack": {"chunk", 1, 5},
	"newborn": {"newborn", 0, 0}, "newborn-answer": {"newborn", 0, 0},
}

// parseSequence returns the kind and the number of the question that a message asks or answers. No kind:
// it does neither.
func parseSequence(payload []byte) (kind, sequence string, isRequest bool) {
	kind = node.MessageKind(payload)
	if n, ok := sequenceFields[kind]; ok {
		return n.requestKind, string(payload[n.from:n.to]), kind == n.requestKind
	}
	m := check.RaftOf(payload, raftpb.MsgReadIndex, raftpb.MsgReadIndexResp)
	if m == nil {
		return "", "", false
	}
	context := m.GetEntries()[0].GetData() // see node/internal/request/reads.go
	return "read", string(context[len(context)-8:]), m.GetType() == raftpb.MsgReadIndex
}

func newStaleResponses(in *Injector) actions {
	e := &staleResponses{in, map[requestKey]savedResponse{}, in.clients.AddSession("echoes", client.SessionIDs+800)}
	in.On.Sent.Add(e.handleSent)
	return actions{inject: e.restartTwice}
}

// handleSent keeps an answer, or has one that was kept meet a question.
func (e *staleResponses) handleSent(m cluster.Message) {
	kind, sequence, isRequest := parseSequence(m.Payload)
	p, from := m.From, m.From.Seat.Peer.ID
	// A member that loses what it knew may live a run twice. Only as a newborn can it tell.
	if kind == "" || e.Healed || kind != "newborn" && mayRepeatIncarnation(e.Injector) {
		return
	}
	if !isRequest {
		if to, err := e.SeatOf(e.NameOf(m.To)); err == nil {
			e.responses[requestKey{m.To, from, kind, sequence}] = savedResponse{m.Payload, to.Starts}
		}
		return
	}
	key := requestKey{from, m.To, kind, sequence}
	if old, ok := e.responses[key]; ok && old.starts < p.Seat.Starts {
		delete(e.responses, key)
		p.Seat.Host.Do(0, world.Fault, func() {
			markStaleResponse.Hit()
			e.Story.Say("%s gets what %s has answered in its life %d (%s)",
				p.Seat.Name, e.NameOf(m.To), old.starts, kind)
			p.Member.Receive(m.To, old.payload)
		})
	}
}

// restartTwice has a member begin two runs, soon after each other: so they have the same leader, mostly.
// Each is asked the same as soon as it knows of that one.
func (e *staleResponses) restartTwice(f *injection) bool {
	s, down := f.anyMember("who"), f.duration()
	if !isHealthy(s) || s == e.Leader() || mayRepeatIncarnation(e.Injector) {
		return false
	}
	e.restart(s, 0, func() { e.restart(s, down, func() {}) })
	return true
}

func (e *staleResponses) restart(s *cluster.Seat, down time.Duration, done func()) {
	if e.Healed || !isHealthy(s) {
		return
	}
	e.Story.Highlight("%s is killed, to test stale responses after its restart", s.Name)
	s.Crash(false)
	s.StartAfter(down)
	e.sendRequestsWhenReady(s, e.World.Now()+down+2*e.Setup.ElectionTimeout(), done)
}

// sendRequestsWhenReady reads through a member once that knows of a leader, and asks it about a lease.
func (e *staleResponses) sendRequestsWhenReady(s *cluster.Seat, until time.Duration, done func()) {
	e.Effects.After(5*time.Millisecond, func() {
		c := e.session
		switch {
		case e.World.Now() > until || e.clients.HistoryFull():
		case s.Process == nil || s.Process.Member.Status().Leader == 0 || c.Op >= 0:
			e.sendRequestsWhenReady(s, until, done)
		default:
			c.At, c.Calls.At = s, s
			if lease := e.newestLease(); lease != nil {
				c.LookAt(lease, false)
			}
			c.Ask("a", &pb.RangeRequest{Key: []byte(client.AuditKey)}, func(int, bool) {
				e.After(e.Setup.Node.TickInterval, done)
			})
		}
	})
}

func (e *staleResponses) newestLease() (newest *leases.Record) {
	for _, l := range e.clients.Leases {
		if l.Grant.Outcome == linearizability.Answered {
			newest = l
		}
	}
	return newest
}
