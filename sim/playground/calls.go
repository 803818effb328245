package playground

import (
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/playground/recording"
)

// The errors of a call, besides those that members return.
var (
	// ErrRefused means that no member accepted the call, so it had no effect.
	ErrRefused error = client.ErrConnection
	// ErrLost and ErrTimeout mean that the outcome is unknown.
	ErrLost    = errors.New("the connection was lost")
	ErrTimeout = errors.New("context deadline exceeded")
)

// pollInterval is how often a client checks whether its member has exited.
const pollInterval = 250 * time.Millisecond

// Call is a client's request to a member.
type Call struct {
	Client, Member string
	// Request is a KV, Lease, Cluster, Maintenance, Lock or Campaign request. A backup arrives in
	// one response.
	Request proto.Message
	// Timeout is the timeout. Zero waits until the member exits.
	Timeout time.Duration
}

// Call starts a call. done is called once with the result, in a later event or within cancel.
func (s *Session) Call(c Call, done func(proto.Message, error)) (cancel func(), err error) {
	conn, err := s.connect(c.Client, c.Member)
	if err != nil {
		return nil, err
	}
	call, class := s.prepareCall(conn, c.Request)
	s.run.World.SetCause(0)
	id := s.recorder.recordCause(recording.Event{Kind: recording.Call, Class: class, Who: c.Client, To: c.Member,
		Text: callText(c.Request), Until: recording.TimeOf(s.Now() + call.There)})
	call.Leaves = func(reply client.Reply) {
		class, text := describeReply(toAnswer(reply))
		s.recorder.record(recording.Event{Kind: recording.Answer, Class: class, Who: c.Member, To: c.Client, Of: id,
			Text: text, Until: recording.TimeOf(s.Now() + call.Back), Code: s.recorder.callerNames()})
	}
	onFinish := call.Over
	call.Over = func(reply client.Reply) {
		onFinish(reply)
		answer := toAnswer(reply)
		switch r := answer.Response.(type) {
		case *pb.LeaseGrantResponse:
			s.recorder.leaseOwners[r.GetID()] = c.Client
		case *pb.SnapshotResponse:
			s.checker.backupLogs[string(r.GetBlob())] = s.run.Checks.Log
		}
		class, text := describeReply(answer)
		s.recorder.record(recording.Event{Kind: recording.Return, Class: class, Who: c.Client, Of: id, Text: text})
		s.recorder.leasesDirty = true
		s.checker.unchecked++
		done(answer.Response, answer.Err)
	}
	call.Dispatch()
	if c.Timeout > 0 {
		s.After(c.Timeout, call.Cancel)
	}
	s.monitorCall(call)
	return call.Cancel, nil
}

// connect returns the named client's connection to a member.
func (s *Session) connect(name, member string) (client.Connection, error) {
	if s.clients[name] == nil {
		s.clients[name] = &client.Connection{Run: s.run.Clients, ID: len(s.clients), Rand: s.run.World.Stream("visitor " + name)}
	}
	conn := *s.clients[name]
	var err error
	conn.At, err = s.replica(member)
	return conn, err
}

// monitorCall fails a call once its member has exited.
func (s *Session) monitorCall(call *client.Call) {
	s.After(pollInterval, func() {
		switch {
		case call.Over == nil:
		case call.To.Process == nil || call.Epoch != 0 && call.Epoch != call.To.Host.Epoch():
			call.End(client.Reply{Lost: true})
		default:
			s.monitorCall(call)
		}
	})
}

// prepareCall prepares a call. Its class is "checked" if it enters the operation history.
func (s *Session) prepareCall(conn client.Connection, request proto.Message) (call *client.Call, class string) {
	conn.Address = fmt.Sprintf("10.0.0.%d", conn.ID+1)
	if q, isLock := request.(interface {
		GetName() []byte
		GetLease() int64
	}); isLock {
		s.checker.lockKeys[fmt.Sprintf("%s/%x", q.GetName(), q.GetLease())] = true
	}
	switch request.(type) {
	case *pb.SnapshotRequest:
		return prepareSnapshotCall(&conn), ""
	case *pb.LeaseKeepAliveRequest, *pb.LeaseTimeToLiveRequest, *pb.LeaseLeasesRequest,
		*pb.MemberAddRequest, *pb.MemberPromoteRequest, *pb.MemberRemoveRequest, *pb.MoveLeaderRequest,
		*v3lockpb.LockRequest, *v3electionpb.CampaignRequest:
		return conn.Prepare(maxDuration, request, func(client.Reply) {}), ""
	}
	c := &client.Client{Connection: conn, Done: func(bool) {}}
	return c.Ask(request), "checked"
}

// toAnswer converts any reply to a client.Answer.
func toAnswer(reply client.Reply) client.Answer {
	switch v := reply.Value.(type) {
	case client.Answer:
		return v
	case proto.Message:
		return client.Answer{Response: v}
	case error:
		return client.Answer{Err: v}
	}
	switch {
	case reply.Refused:
		return client.Answer{Err: ErrRefused, Certain: true}
	case reply.Lost:
		return client.Answer{Err: ErrLost}
	}
	return client.Answer{Err: ErrTimeout}
}
