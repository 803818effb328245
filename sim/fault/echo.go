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

var markEcho = mark.Rare("an answer to a member's former run meets a question of the same number")

// echoes are answers that come once more: to a later run of the member, just when that has asked
// its question of the same number. Each run counts from the start, but by chance alone the two would
// hardly ever meet.
type echoes struct {
	*Injector
	kept    map[exchange]echo // looked up, never ranged
	session *client.Session
}

// exchange is what a question and its answer have in common, apart from the run.
type exchange struct {
	asker, asked port.MemberID
	kind, number string
}

type echo struct {
	payload []byte
	life    int // of the asker, when the answer left
}

// numbered says of each kind of question, and of its answer, which bytes are its number: see
// node/internal/wire/kind.go and node/transfer/wire.go. A newborn has only one question.
var numbered = map[string]struct {
	question string
	from, to int
}{
	"lease": {"lease", 17, 25}, "lease-answer": {"lease", 9, 17},
	"ready": {"ready", 9, 17}, "ready-answer": {"ready", 9, 17},
	"chunk": {"chunk", 1, 5}, "chunk-ack": {"chunk", 1, 5},
	"newborn": {"newborn", 0, 0}, "newborn-answer": {"newborn", 0, 0},
}

// numberOf returns the kind and the number of the question that a message asks or answers. No kind:
// it does neither.
func numberOf(payload []byte) (kind, number string, asks bool) {
	kind = node.MessageKind(payload)
	if n, is := numbered[kind]; is {
		return n.question, string(payload[n.from:n.to]), kind == n.question
	}
	m := check.RaftOf(payload, raftpb.MsgReadIndex, raftpb.MsgReadIndexResp)
	if m == nil {
		return "", "", false
	}
	context := m.GetEntries()[0].GetData() // see node/internal/request/reads.go
	return "read", string(context[len(context)-8:]), m.GetType() == raftpb.MsgReadIndex
}

func newEchoes(r *Injector) actions {
	e := &echoes{r, map[exchange]echo{}, r.clients.AddSession("echoes", client.SessionIDs+800)}
	r.On.Sent.Add(e.follow)
	return actions{strike: e.restarts}
}

// follow keeps an answer, or has one that was kept meet a question.
func (e *echoes) follow(m cluster.Message) {
	kind, number, asks := numberOf(m.Payload)
	p, from := m.From, m.From.Seat.Peer.ID
	// A member that loses what it knew may live a run twice. Only as a newborn can it tell.
	if kind == "" || e.Healed || kind != "newborn" && forgets(e.Injector) {
		return
	}
	if !asks {
		if to, err := e.SeatOf(e.NameOf(m.To)); err == nil {
			e.kept[exchange{m.To, from, kind, number}] = echo{m.Payload, to.Starts}
		}
		return
	}
	x := exchange{from, m.To, kind, number}
	if old, is := e.kept[x]; is && old.life < p.Seat.Starts {
		delete(e.kept, x)
		p.Seat.Host.Do(0, world.Fault, func() {
			markEcho.Hit()
			e.Story.Say("%s gets what %s has answered in its life %d (%s)",
				p.Seat.Name, e.NameOf(m.To), old.life, kind)
			p.Member.Receive(m.To, old.payload)
		})
	}
}

// restarts has a member begin two runs, soon after each other: so they have the same leader, mostly.
// Each is asked the same as soon as it knows of that one.
func (e *echoes) restarts(f *strike) bool {
	s, down := f.anybody("who"), f.duration()
	if !sound(s) || s == e.Leader() || forgets(e.Injector) {
		return false
	}
	e.restart(s, 0, func() { e.restart(s, down, func() {}) })
	return true
}

func (e *echoes) restart(s *cluster.Seat, down time.Duration, then func()) {
	if e.Healed || !sound(s) {
		return
	}
	e.Story.Highlight("%s is killed, to test stale responses after its restart", s.Name)
	s.Crash(false)
	s.StartAfter(down)
	e.askSoon(s, e.World.Now()+down+2*e.Setup.ElectionTimeout(), then)
}

// askSoon reads through a member once that knows of a leader, and asks it about a lease.
func (e *echoes) askSoon(s *cluster.Seat, until time.Duration, then func()) {
	e.Effects.After(5*time.Millisecond, func() {
		c := e.session
		switch {
		case e.World.Now() > until || e.clients.HistoryFull():
		case s.Process == nil || s.Process.Member.Status().Leader == 0 || c.Op >= 0:
			e.askSoon(s, until, then)
		default:
			c.At, c.Calls.At = s, s
			if lease := e.newestLease(); lease != nil {
				c.LookAt(lease, false)
			}
			c.Ask("a", &pb.RangeRequest{Key: []byte(client.AuditKey)}, func(int, bool) {
				e.After(e.Setup.Node.TickInterval, then)
			})
		}
	})
}

func (e *echoes) newestLease() (newest *leases.Record) {
	for _, l := range e.clients.Leases {
		if l.Grant.Outcome == linearizability.Answered {
			newest = l
		}
	}
	return newest
}
