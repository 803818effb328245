package stage

import (
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/film"
)

// What a call on a stage may end with, beside the errors of members.
var (
	// ErrRefused says that no member took the call, so it had no effect.
	ErrRefused error = client.ErrConnection
	// ErrLost and ErrTimeout leave open whether it had one.
	ErrLost    = errors.New("the connection was lost")
	ErrTimeout = errors.New("context deadline exceeded")
)

// noticeWithin is how long a client takes to notice that its member is gone.
const noticeWithin = 250 * time.Millisecond

// Call is a client's request to a member.
type Call struct {
	Client, Member string
	// Request is one of the services KV, Lease, Cluster and Maintenance, or asks for a lock or an
	// election. A backup comes in one piece.
	Request proto.Message
	// Patience is how long the client waits; 0: as long as the member lives.
	Patience time.Duration
}

// Call makes a call. done is told once what came of it, in a later event or within giveUp.
func (s *Stage) Call(c Call, done func(proto.Message, error)) (giveUp func(), err error) {
	conn, err := s.connect(c.Client, c.Member)
	if err != nil {
		return nil, err
	}
	e, class := s.prepare(conn, c.Request)
	s.run.World.Because(0)
	id := s.camera.cause(film.Event{Kind: film.Call, Class: class, Who: c.Client, To: c.Member,
		Text: callText(c.Request), Until: film.TimeOf(s.Now() + e.There)})
	e.Leaves = func(p client.Reply) {
		class, text := describeReply(outcomeOf(p))
		s.camera.record(film.Event{Kind: film.Answer, Class: class, Who: c.Member, To: c.Client, Of: id,
			Text: text, Until: film.TimeOf(s.Now() + e.Back), Code: s.camera.code()})
	}
	noted := e.Over
	e.Over = func(p client.Reply) {
		noted(p)
		a := outcomeOf(p)
		switch r := a.Response.(type) {
		case *pb.LeaseGrantResponse:
			s.camera.owners[r.GetID()] = c.Client
		case *pb.SnapshotResponse:
			s.jury.logs[string(r.GetBlob())] = s.run.Checks.Log
		}
		class, text := describeReply(a)
		s.camera.record(film.Event{Kind: film.Return, Class: class, Who: c.Client, Of: id, Text: text})
		s.camera.anyLease = true
		s.jury.unchecked++
		done(a.Response, a.Err)
	}
	e.SetOut()
	if c.Patience > 0 {
		s.After(c.Patience, e.GiveUp)
	}
	s.lookAfter(e)
	return e.GiveUp, nil
}

// connect returns a connection of a client's to a member.
func (s *Stage) connect(who, member string) (client.Connection, error) {
	if s.visitors[who] == nil {
		s.visitors[who] = &client.Connection{Run: s.run.Clients, ID: len(s.visitors), Chance: s.run.World.Stream("visitor " + who)}
	}
	conn := *s.visitors[who]
	var err error
	conn.At, err = s.seat(member)
	return conn, err
}

// lookAfter ends a call whose member has ended.
func (s *Stage) lookAfter(e *client.Call) {
	s.After(noticeWithin, func() {
		switch {
		case e.Over == nil:
		case e.To.Process == nil || e.Epoch != 0 && e.Epoch != e.To.Host.Epoch():
			e.End(client.Reply{Lost: true})
		default:
			s.lookAfter(e)
		}
	})
}

// prepare makes a call ready. Its class is "checked" if it is in the history.
func (s *Stage) prepare(conn client.Connection, request proto.Message) (e *client.Call, class string) {
	conn.Address = fmt.Sprintf("10.0.0.%d", conn.ID+1)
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
		return conn.Prepare(stageLasts, request, func(client.Reply) {}), ""
	}
	c := &client.Client{Connection: conn, Done: func(bool) {}}
	return c.Ask(request, ""), "checked"
}

// outcomeOf is a reply of any kind as an answer.
func outcomeOf(p client.Reply) client.Answer {
	switch v := p.Value.(type) {
	case client.Answer:
		return v
	case proto.Message:
		return client.Answer{Response: v}
	case error:
		return client.Answer{Err: v}
	}
	switch {
	case p.Refused:
		return client.Answer{Err: ErrRefused, Certain: true}
	case p.Lost:
		return client.Answer{Err: ErrLost}
	}
	return client.Answer{Err: ErrTimeout}
}
