package live

import (
	"path"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/rpc"
	"github.com/detcd/detcd/node/serve"
	"github.com/detcd/detcd/node/watch"
)

// link implements serve.Link for one gRPC call.
type link struct {
	call                  serve.Call
	session               *session
	host                  *Host
	request               *rpc.Request
	method                *serve.Method
	began                 port.Instant
	unary, requiresLeader bool

	inbox []received
	ended error // why the client no longer waits
	// running holds from the start of call until Finish. The status may be sent later.
	running, stalled, completed bool
	// awaiting is what the call waits for in the member.
	awaiting   call.Kind
	linearized bool
	// failure, if it has an error, replaces the call's result.
	failure failure
	// summary describes the request for the timeline, and result the response.
	summary, result string
}

var _ serve.Link = (*link)(nil)

// received is a client's message, or the reason that no more follow.
type received struct {
	data []byte
	err  error
}

func (s *session) newLink(r *rpc.Request) *link {
	leader, _ := r.Field(rpctypes.MetadataRequireLeaderKey)
	l := &link{
		session: s, host: s.conn.host, request: r, method: r.Method.Owner.(*serve.Method),
		began: s.frontend.Now(), unary: r.Method.Unary,
		requiresLeader: leader == rpctypes.MetadataHasLeader,
	}
	r.Owner = l
	s.links = append(s.links, l)
	return l
}

func (l *link) enqueue(data []byte, err error) { l.inbox = append(l.inbox, received{data, err}) }

// begin starts the call, unless a fault rejects it.
func (l *link) begin() {
	var request proto.Message
	if len(l.inbox) > 0 {
		request = peekRequest(l.method.Path, l.inbox[0].data)
	}
	l.summary = strings.TrimSpace(path.Base(l.method.Path) + " " + describeArguments(request))
	if l.rejects(request) {
		l.Finish(nil)
		return
	}
	who := call.Caller{Token: l.token(), Address: l.host.name, RequiresLeader: l.requiresLeader}
	carrier := l.session.frontend.carrier
	l.running = true
	carrier.Open(&l.call, l.method, who, l)
	carrier.Begin([]*serve.Call{&l.call}, nil)
}

func (l *link) token() string {
	token, found := l.request.Field(rpctypes.TokenFieldNameGRPC)
	if !found {
		token, _ = l.request.Field(rpctypes.TokenFieldNameSwagger)
	}
	return strings.TrimPrefix(token, "Bearer ")
}

// wake follows each event of the client.
func (l *link) wake() {
	if l.running {
		l.call.Wake()
	} else if l.ended != nil {
		l.complete(l.failure.err)
	}
}

// Receive implements serve.Link.
func (l *link) Receive(m proto.Message) (bool, error) {
	if len(l.inbox) == 0 {
		return false, nil
	}
	next := l.inbox[0]
	if next.err != nil {
		return false, next.err
	}
	l.inbox = l.inbox[1:]
	if err := proto.Unmarshal(next.data, m); err != nil {
		return false, status.Errorf(codes.Internal, "grpc: error unmarshalling request: %v", err)
	}
	l.observeRequest(m)
	return true, nil
}

// Send implements serve.Link.
func (l *link) Send(answer any) error {
	switch a := answer.(type) {
	case *call.Chunk:
		if a.Result != nil {
			if err := a.Result.Unpack(); err != nil {
				return err
			}
		}
		return l.send(a.Response(l.session.frontend.Status()))
	case call.RangeAnswer:
		if err := a.Result.Unpack(); err != nil {
			return err
		}
		return l.send(a.Response())
	case *pb.MemberListResponse:
		return l.send(l.withEndpoints(a))
	}
	return l.send(answer.(proto.Message))
}

// withEndpoints lists the host's own endpoints, for clients that follow the member list.
func (l *link) withEndpoints(list *pb.MemberListResponse) *pb.MemberListResponse {
	list = proto.CloneOf(list)
	for _, m := range list.Members {
		for i, s := range l.host.cluster.sim.Seats {
			if uint64(s.Peer.ID) == m.ID {
				m.ClientURLs = []string{"http://" + l.host.endpoints[i]}
			}
		}
	}
	return list
}

// Tell implements serve.Link.
func (l *link) Tell(responses []watch.Response) (taken int, err error) {
	s := l.session.frontend.Status()
	for part, err := range responses[0].Messages() {
		if err == nil {
			header := pb.ResponseHeader{
				ClusterId: s.ClusterID, MemberId: uint64(s.ID), RaftTerm: s.ShownTerm()}
			err = l.send(part.Message(&header))
		}
		if err != nil {
			return 0, err
		}
	}
	return 1, nil
}

func (l *link) send(m proto.Message) error {
	l.observeResponse(m)
	if l.unary && l.withholds() {
		return nil
	}
	data, err := proto.Marshal(m)
	if err != nil {
		return err
	}
	server, prefix := l.session.server, rpc.Prefix(len(data), false)
	server.Header(l.request, nil)
	l.stalled = !server.Data(l.request.Stream, false, prefix[:], data)
	return nil
}

// Push implements serve.Link.
func (l *link) Push() (port.Progress, error) {
	if l.stalled {
		return port.Stalled, nil
	}
	return port.Sent, nil
}

// Finish implements serve.Link.
func (l *link) Finish(err error) {
	l.running = false
	f := l.session.frontend
	switch {
	case l.failure.err == nil:
		l.complete(err)
	case l.failure.timesOut && l.ended == nil:
		wait := l.began.Add(requestTimeout).Sub(f.Now())
		f.After(max(wait, 0), func() { l.complete(l.failure.err) })
	default:
		l.complete(l.failure.err)
	}
}

// complete sends the status, unless that was done.
func (l *link) complete(err error) {
	if l.completed {
		return
	}
	l.completed = true
	s := l.session
	s.links = slices.DeleteFunc(s.links, func(o *link) bool { return o == l })
	l.observeEnd(err)
	s.server.Finish(l.request, status.Convert(err), nil)
}

// Awaits implements serve.Link.
func (l *link) Awaits(need call.Need) {
	l.awaiting = need.Kind
	l.linearized = l.linearized || need.Kind == call.Linearize
}

// The rest of serve.Link.

func (l *link) Resumed(uint64)             { l.awaiting = call.Nothing }
func (l *link) Ended() error               { return l.ended }
func (l *link) Soon(c *serve.Call)         { l.session.frontend.Aside(c) }
func (*link) Ready(int64) bool             { return true }
func (*link) Flush()                       {}
func (*link) Decided(*call.Outcome, error) {}
