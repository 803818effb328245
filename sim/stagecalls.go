package sim

import (
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/sim/film"
)

// What a call on a stage may end with, beside the errors of members.
var (
	// ErrRefused says that no member took the call, so it had no effect.
	ErrRefused error = errConnection
	// ErrLost and ErrTimeout leave open whether it had one.
	ErrLost    = errors.New("the connection was lost")
	ErrTimeout = errors.New("context deadline exceeded")
)

// noticeWithin is how long a client takes to notice that its member is gone.
const noticeWithin = 250 * time.Millisecond

// StageCall is a client's request to a member.
type StageCall struct {
	Client, Member string
	// Request is one of the services KV, Lease, Cluster and Maintenance, or asks for a lock or an
	// election. A backup comes in one piece.
	Request proto.Message
	// Patience is how long the client waits; 0: as long as the member lives.
	Patience time.Duration
}

// Call makes a call. done is told once what came of it, in a later event or within giveUp.
func (s *Stage) Call(c StageCall, done func(proto.Message, error)) (giveUp func(), err error) {
	conn, err := s.connect(c.Client, c.Member)
	if err != nil {
		return nil, err
	}
	e, class := s.errand(conn, c.Request)
	s.run.world.Because(0)
	id := s.camera.cause(film.Event{Kind: film.Call, Class: class, Who: c.Client, To: c.Member,
		Text: callText(c.Request), Until: film.TimeOf(s.Now() + e.there)})
	e.leaves = func(p reply) {
		class, text := describeReply(outcomeOf(p))
		s.camera.record(film.Event{Kind: film.Answer, Class: class, Who: c.Member, To: c.Client, Of: id,
			Text: text, Until: film.TimeOf(s.Now() + e.back), Code: s.camera.code()})
	}
	noted := e.over
	e.over = func(p reply) {
		noted(p)
		a := outcomeOf(p)
		switch r := a.response.(type) {
		case *pb.LeaseGrantResponse:
			s.camera.owners[r.GetID()] = c.Client
		case *pb.SnapshotResponse:
			s.jury.logs[string(r.GetBlob())] = s.run.checks.log
		}
		class, text := describeReply(a)
		s.camera.record(film.Event{Kind: film.Return, Class: class, Who: c.Client, Of: id, Text: text})
		s.camera.anyLease = true
		s.jury.unchecked++
		done(a.response, a.err)
	}
	e.setOut()
	if c.Patience > 0 {
		s.After(c.Patience, e.giveUp)
	}
	s.lookAfter(e)
	return e.giveUp, nil
}

// connect returns a connection of a client's to a member.
func (s *Stage) connect(client, member string) (connection, error) {
	if s.visitors[client] == nil {
		s.visitors[client] = &connection{run: s.run, id: len(s.visitors), chance: s.run.world.Stream("visitor " + client)}
	}
	conn := *s.visitors[client]
	var err error
	conn.at, err = s.seat(member)
	return conn, err
}

// lookAfter ends a call whose member has ended.
func (s *Stage) lookAfter(e *errand) {
	s.After(noticeWithin, func() {
		switch {
		case e.over == nil:
		case e.to.now == nil || e.epoch != 0 && e.epoch != e.to.host.Epoch():
			e.end(reply{lost: true})
		default:
			s.lookAfter(e)
		}
	})
}

// errand makes a call ready. Its class is "checked" if it is in the history.
func (s *Stage) errand(conn connection, request proto.Message) (e *errand, class string) {
	conn.address = fmt.Sprintf("10.0.0.%d", conn.id+1)
	if q, queues := request.(interface {
		GetName() []byte
		GetLease() int64
	}); queues {
		s.jury.queued[fmt.Sprintf("%s/%x", q.GetName(), q.GetLease())] = true
	}
	switch request.(type) {
	case *pb.SnapshotRequest:
		return wholeBackup(&conn), ""
	case *pb.LeaseKeepAliveRequest, *pb.LeaseTimeToLiveRequest, *pb.LeaseLeasesRequest,
		*pb.MemberAddRequest, *pb.MemberPromoteRequest, *pb.MemberRemoveRequest, *pb.MoveLeaderRequest,
		*v3lockpb.LockRequest, *v3electionpb.CampaignRequest:
		return conn.visitor(stageLasts, request, func(reply) {}), ""
	}
	c := &client{connection: conn, done: func(bool) {}}
	return c.ask(request, ""), "checked"
}

// outcomeOf is a reply of any kind as an answer.
func outcomeOf(p reply) answer {
	switch v := p.value.(type) {
	case answer:
		return v
	case proto.Message:
		return answer{response: v}
	case error:
		return answer{err: v}
	}
	switch {
	case p.refused:
		return answer{err: ErrRefused, certain: true}
	case p.lost:
		return answer{err: ErrLost}
	}
	return answer{err: ErrTimeout}
}

// callText is a request or an answer, for who does not know the names of the API's messages.
func callText(m proto.Message) string {
	switch r := m.(type) {
	case *pb.LeaseGrantRequest:
		return fmt.Sprintf("grant a lease of %d s", r.GetTTL())
	case *pb.LeaseKeepAliveRequest:
		return fmt.Sprintf("renew lease %x", r.GetID())
	case *pb.LeaseKeepAliveResponse:
		return fmt.Sprintf("%d s from now", r.GetTTL())
	case *v3lockpb.LockRequest:
		return "lock " + linearizability.Key(r.GetName())
	case *v3lockpb.LockResponse:
		return "held, by the key " + linearizability.Key(r.GetKey())
	case *pb.SnapshotResponse:
		return fmt.Sprintf("a backup of %d bytes", len(r.GetBlob()))
	}
	return linearizability.Text(m)
}

func describeReply(a answer) (class, text string) {
	switch {
	case a.err == nil:
		return "ok", callText(a.response)
	case a.certain:
		return "refused", a.err.Error()
	}
	return "unknown", a.err.Error()
}
