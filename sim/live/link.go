package live

import (
	"cmp"
	"path"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/watch"
)

// link adds the timeline and injected errors to a frontend.CallTransport.
type link struct {
	frontend.CallTransport
	session   *session
	host      *Host
	stream    *frontend.Stream
	method    *frontend.Method
	startTime port.Instant
	completed bool
	// request is the latest one. It and the response of a unary call wait here for the hooks.
	request                   proto.Message
	response                  any
	heldRequest, heldResponse *hold
	// receipts are for the message that is being sent.
	receipts []Event
	// awaiting is the kind of the call's pending wait.
	awaiting   call.Kind
	linearized bool
	// failure, if it has an error, replaces the call's result.
	failure failure
	// summary describes the request for the timeline, and result the response.
	summary, result string
	key             string // as Event.Key
}

func (s *session) start(stream *frontend.Stream) {
	m, caller := stream.Method(), frontend.Caller(stream, s.conn.host.name)
	l := &link{session: s, host: s.conn.host, stream: stream, method: m, startTime: s.Now(),
		summary: path.Base(m.Path)}
	s.links = append(s.links, l)
	s.api.Open(&l.CallTransport, l, stream, m, caller)
	s.api.Begin([]*serve.Call{&l.Call}, nil)
}

// Receive implements serve.Transport. A fault may reject the request before the member sees it.
func (l *link) Receive(m proto.Message) (bool, error) {
	if l.heldRequest == nil {
		if received, err := l.CallTransport.Receive(m); !received {
			return false, err
		}
		l.summary = strings.TrimSpace(l.summary + " " + describeArguments(m))
		l.request = m
		l.heldRequest = l.runHooks(false)
		if !l.heldRequest.decided {
			l.request = proto.Clone(m) // the caller may reuse m
		}
	}
	held := l.heldRequest
	if !held.decided {
		return false, nil
	}
	l.heldRequest = nil
	if m != l.request {
		proto.Reset(m)
		proto.Merge(m, l.request)
	}
	if l.applyDecision(held, "request") || l.maybeReject(m) {
		return false, l.failure.err
	}
	l.observeRequest(m)
	return true, nil
}

// Send implements serve.Transport.
func (l *link) Send(response any) error {
	if list, ok := response.(*pb.MemberListResponse); ok {
		response = l.withEndpoints(list)
	}
	l.observeResponse(response)
	if !l.method.Unary {
		return l.CallTransport.Send(response)
	}
	l.response = response
	l.heldResponse = l.runHooks(true)
	return nil
}

// Push implements serve.Transport. A fault may replace the response of a unary call by an error.
func (l *link) Push() (port.Progress, error) {
	if held := l.heldResponse; held != nil {
		if !held.decided {
			return port.Stalled, nil
		}
		l.heldResponse = nil
		if l.applyDecision(held, "response") || l.maybeFailResponse() {
			return port.Sent, l.failure.err
		}
		if err := l.CallTransport.Send(l.response); err != nil {
			return port.Sent, err
		}
	}
	progress, err := l.CallTransport.Push()
	if progress == port.Sent {
		l.submitReceipts()
	}
	return progress, err
}

// submitReceipts attaches the call's receipts to the connection's next packet.
func (l *link) submitReceipts() {
	l.session.receipts = append(l.session.receipts, l.receipts...)
	l.receipts = nil
}

// withEndpoints lists the host's own endpoints, for clients that follow the member list.
func (l *link) withEndpoints(list *pb.MemberListResponse) *pb.MemberListResponse {
	list = proto.CloneOf(list)
	for _, m := range list.Members {
		for i, s := range l.host.cluster.sim.Replicas {
			if uint64(s.Peer.ID) == m.ID {
				m.ClientURLs = []string{"http://" + l.host.endpoints[i]}
			}
		}
	}
	return list
}

// SendWatchResponses implements serve.Transport.
func (l *link) SendWatchResponses(responses []watch.Response) (taken int, err error) {
	for part, err := range responses[0].Messages() {
		if err == nil {
			l.observeWatch(part.Message(nil))
		}
	}
	return l.CallTransport.SendWatchResponses(responses[:1])
}

// Finish implements serve.Transport.
func (l *link) Finish(err error) {
	s := l.session
	s.links = slices.DeleteFunc(s.links, func(o *link) bool { return o == l })
	l.failure.err = cmp.Or(l.failure.err, err)
	if !l.failure.timesOut || l.Ended() != nil {
		l.complete()
		return
	}
	l.stream.Own(l)
	s.After(max(l.startTime.Add(requestTimeout).Sub(s.Now()), 0), l.complete)
}

// Wake implements frontend.Waker while a timeout is delayed: the client has given up.
func (l *link) Wake() { l.session.After(0, l.complete) }

// complete sends the status, unless that was done.
func (l *link) complete() {
	if !l.completed {
		l.completed = true
		l.receipts = nil // their message was not sent in full
		l.observeEnd(l.failure.err)
		l.submitReceipts()
		l.CallTransport.Finish(l.failure.err)
		if l.session.conn.broken {
			l.session.Flush() // the member no longer flushes a closed session
		}
	}
}

// Awaits implements serve.Transport.
func (l *link) Awaits(need call.Need) {
	l.awaiting = need.Kind
	l.linearized = l.linearized || need.Kind == call.Linearize
}

// Resumed implements serve.Transport.
func (l *link) Resumed(uint64) { l.awaiting = call.Finished }
