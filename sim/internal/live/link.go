package live

import (
	"cmp"
	"path"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/frontend"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/serve"
	"github.com/detcd/detcd/node/watch"
)

// link adds the timeline and injected errors to a frontend.Link.
type link struct {
	frontend.Link
	session             *session
	host                *Host
	stream              *frontend.Stream
	method              *frontend.Method
	began               port.Instant
	hasToken, completed bool
	// awaiting is what the call waits for in the member.
	awaiting   call.Kind
	linearized bool
	// failure, if it has an error, replaces the call's result.
	failure failure
	// summary describes the request for the timeline, and result the response.
	summary, result string
}

func (s *session) start(stream *frontend.Stream) {
	m, who := stream.Method().Owner.(*frontend.Method), frontend.Caller(stream, s.conn.host.name)
	l := &link{session: s, host: s.conn.host, stream: stream, method: m, began: s.Now(),
		hasToken: who.Token != "", summary: path.Base(m.Path)}
	s.links = append(s.links, l)
	s.api.Open(&l.Link, l, stream, m, who)
	s.api.Begin([]*serve.Call{&l.Call}, nil)
}

// Receive implements serve.Link. A fault may reject the request before the member sees it.
func (l *link) Receive(m proto.Message) (bool, error) {
	if came, err := l.Link.Receive(m); !came {
		return false, err
	}
	l.summary = strings.TrimSpace(l.summary + " " + describeArguments(m))
	if l.rejects(m) {
		return false, l.failure.err
	}
	l.observeRequest(m)
	return true, nil
}

// Send implements serve.Link.
func (l *link) Send(response any) error {
	if list, ok := response.(*pb.MemberListResponse); ok {
		response = l.withEndpoints(list)
	}
	if l.observeResponse(response); l.method.Unary && l.withholds() {
		return l.failure.err
	}
	return l.Link.Send(response)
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
	for part, err := range responses[0].Messages() {
		if err == nil {
			l.observeWatch(part.Message(nil))
		}
	}
	return l.Link.Tell(responses[:1])
}

// Finish implements serve.Link.
func (l *link) Finish(err error) {
	s := l.session
	s.links = slices.DeleteFunc(s.links, func(o *link) bool { return o == l })
	l.failure.err = cmp.Or(l.failure.err, err)
	if !l.failure.timesOut || l.Ended() != nil {
		l.complete()
		return
	}
	l.stream.Own(l)
	s.After(max(l.began.Add(requestTimeout).Sub(s.Now()), 0), l.complete)
}

// Wake implements frontend.Waker while a timeout is delayed: the client has given up.
func (l *link) Wake() { l.session.After(0, l.complete) }

// complete sends the status, unless that was done.
func (l *link) complete() {
	if !l.completed {
		l.completed = true
		l.observeEnd(l.failure.err)
		l.Link.Finish(l.failure.err)
	}
}

// Awaits implements serve.Link.
func (l *link) Awaits(need call.Need) {
	l.awaiting = need.Kind
	l.linearized = l.linearized || need.Kind == call.Linearize
}

// Resumed implements serve.Link.
func (l *link) Resumed(uint64) { l.awaiting = call.Nothing }
