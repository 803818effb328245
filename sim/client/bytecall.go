package client

import (
	"bytes"
	"cmp"
	"fmt"
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/http2"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/node/rpc"
	"github.com/detcd/detcd/sim/rpcclient"
	"github.com/detcd/detcd/sim/setup"
)

// In some runs calls go as bytes, over connections as real clients have them. What a member does with
// a call stays the same. What it answers is kept beside the bytes, so that a run knows whether they
// say the same.

// said is what a client says with a call.
type said struct {
	message        proto.Message
	path           string // of its method
	shown          proof
	requiresLeader bool
}

// fields are the header fields that say so.
func (s *said) fields() (f []hpack.HeaderField) {
	if s.shown.Token != "" {
		f = append(f, hpack.HeaderField{Name: rpctypes.TokenFieldNameGRPC, Value: s.shown.Token})
	}
	if s.requiresLeader {
		f = append(f, hpack.HeaderField{Name: rpctypes.MetadataRequireLeaderKey, Value: rpctypes.MetadataHasLeader})
	}
	return f
}

// numberField is the header field with a call's number, by which the run finds the call.
const numberField = "simulated-call"

// byteCall is a call as bytes: a gRPC request and its answer.
type byteCall struct {
	*Call
	number string
	method *rpc.Method
	sent   []byte
	wire   *byteConn
	stream uint32 // on the client's side
	// renewals is the stream that it goes over, if it is a renewal of a lease.
	renewals *renewals
	// parts is its own stream, if it is answered by several messages.
	parts *byteStream

	// turnedAway reports that the connection has refused the request for lack of memory.
	turnedAway bool
	came       bool         // the member has taken the request
	request    *rpc.Request // while the member works on it
	// What the member has answered, as it is, and as message or status.
	given   *Reply
	givenAt time.Duration
	message []byte
	status  *status.Status
}

// byteCalls are the calls that go as bytes.
type byteCalls struct {
	run    *Clients
	wires  []*byteConn // those that clients use
	made   int         // connections, all in all
	sent   []*byteCall // by number
	server rpc.Config
	// streams are those that were opened, by number, and renewals those of them that go on and are for that.
	streams  []*byteStream
	renewals []*renewals
	// beginning is what a member begins.
	beginning began
}

// began is what has come as bytes, and a member begins now.
type began struct {
	said    *said
	request *rpc.Request // nil: there is nothing
}

func newByteCalls(r *Clients) *byteCalls {
	if r.Setup.Posts.Lines == 0 {
		return nil
	}
	p := &byteCalls{run: r, server: r.Setup.Posts.Server}
	p.server.MaxMessage = cmp.Or(p.server.MaxMessage, 8<<20)
	p.server.Find = func(path string) (*rpc.Method, string) { return methodsByPath[path], "unknown method " + path }
	return p
}

// Methods by their path, and by the name of their request where they have one answer for each; looked
// up, never ranged.
var methodsByRequest, methodsByPath = func() (map[protoreflect.FullName]*rpc.Method, map[string]*rpc.Method) {
	byRequest, byPath := map[protoreflect.FullName]*rpc.Method{}, map[string]*rpc.Method{}
	for _, file := range []protoreflect.FileDescriptor{
		pb.File_rpc_proto, v3lockpb.File_v3lock_proto, v3electionpb.File_v3election_proto, inspectpb.File_inspect_proto,
	} {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			for j := range service.Methods().Len() {
				m := service.Methods().Get(j)
				method := &rpc.Method{Path: fmt.Sprintf("/%s/%s", service.FullName(), m.Name()), Single: !m.IsStreamingClient()}
				method.Unary = method.Single && !m.IsStreamingServer()
				if byPath[method.Path] = method; m.IsStreamingClient() == m.IsStreamingServer() {
					byRequest[m.Input().FullName()] = method
				}
			}
		}
	}
	return byRequest, byPath
}()

// take sends a call as bytes. It returns false if that can't be.
func (s *byteCalls) take(e *Call) bool {
	if s == nil || e.said == nil {
		return false
	}
	method := methodsByPath[e.said.path]
	p := &byteCall{Call: e, number: strconv.Itoa(len(s.sent)), method: method}
	p.sent = encode(e.said.message)
	e.bytes = p
	s.sent = append(s.sent, p)
	s.run.Counts.Posts++
	switch {
	case inParts(method.Path):
		p.askForParts()
	case method.Single:
		s.wireOf(e.conn, e.To).send(p)
	default:
		s.renew(p)
	}
	return true
}

// askForParts sends a call that is answered by several messages.
func (p *byteCall) askForParts() {
	b := p.conn.Run.bytes.open(p.conn, p.To, p.said)
	p.parts, p.wire = b, b.wire
	b.ended = func() { p.End(Reply{Lost: true}) }
	b.say(p.said.message, p.Arrive)
	if p.LostThere {
		p.wire.breakSoon()
	}
}

func encode(m proto.Message) []byte {
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		panic("sim: a message can't be encoded: " + err.Error())
	}
	return b
}

// fields are the header fields with which the call goes.
func (p *byteCall) fields() []hpack.HeaderField {
	return append([]hpack.HeaderField{{Name: numberField, Value: p.number},
		{Name: "grpc-timeout", Value: strconv.FormatInt(p.patience.Milliseconds(), 10) + "m"}}, p.said.fields()...)
}

// heard is what a member knows of the caller, as it begins a call: what the header fields say.
func (s *byteCalls) heard(who call.Caller) call.Caller {
	if s == nil || s.beginning.request == nil {
		return who
	}
	r := s.beginning.request
	who.Token, _ = r.Field(rpctypes.TokenFieldNameGRPC)
	leader, _ := r.Field(rpctypes.MetadataRequireLeaderKey)
	who.RequiresLeader = leader == rpctypes.MetadataHasLeader
	return who
}

// shown is the token with which a call comes that a member begins. Where calls don't go as bytes, a
// client chooses it as late as that.
func (s *byteCalls) shown(who *identity) proof {
	if s == nil || s.beginning.request == nil {
		return who.Show()
	}
	return s.beginning.said.shown
}

const promiseBytes = "each call comes once and whole, and is answered once, with what the member has said to it"

func (p *byteCall) fail(format string, args ...any) {
	p.conn.Run.Failf(promiseBytes, "call %s of client %d to %s, %s: %s",
		p.number, p.conn.ID, p.To.Name, p.method.Path, fmt.Sprintf(format, args...))
}

// begin has the member begin a call, in a turn.
func (s *byteCalls) begin(w *byteConn, e *rpc.Event) {
	if name, found := e.Request.Field(streamField); found {
		if n, err := strconv.Atoi(name); err == nil && n < len(s.streams) {
			s.streams[n].begins(w, e)
			return
		}
	}
	number, _ := e.Request.Field(numberField)
	n, err := strconv.Atoi(number)
	if err != nil || n >= len(s.sent) {
		s.run.Failf(promiseBytes, "a call came to %s that nobody has made: %q", w.to.Name, number)
		return
	}
	p := s.sent[n]
	if p.came || p.wire != w || e.Request.Method != p.method || !bytes.Equal(e.Data, p.sent) {
		p.fail("it came to %s as %d bytes for %s, and was %d. It had come before: %v", w.to.Name, len(e.Data), e.Request.Method.Path, len(p.sent), p.came)
		return
	}
	p.came = true
	if p.Over == nil && !p.evenLate {
		w.server.Drop(e.Request, http2.Cancel)
		return
	}
	p.request = e.Request
	e.Request.Owner = p
	w.working = append(w.working, p)
	if w.leaving != nil {
		p.Refuse()
		return
	}
	s.beginning = began{p.said, e.Request}
	p.Arrive()
	s.beginning = began{}
}

// answer is what the member says to the call, in a turn.
func (p *byteCall) answer(r Reply) {
	p.given, p.givenAt = &r, p.conn.Run.World.Now()
	switch {
	case p.renewals != nil:
		p.renewals.tell(p)
	case p.parts != nil:
		p.parts.finish(r.failure(), func() { p.End(r) })
	case p.request != nil:
		p.sendAnswer()
	}
	if p.lostBack {
		p.wire.breakSoon()
	}
}

func (p *byteCall) sendAnswer() {
	request, server := p.request, p.wire.server
	p.request = nil
	p.wire.worked(p)
	message, err := p.given.said()
	if p.status = status.Convert(err); err == nil {
		p.message = encode(message)
	}
	if p.status.Code() == 0 {
		server.Reply(request, p.message)
	} else {
		server.Finish(request, p.status, nil)
	}
	p.wire.flush()
}

// abandoned is called in a turn when the member knows that nobody waits for the answer any more.
func (p *byteCall) abandoned() {
	if p.request == nil {
		return
	}
	request := p.request
	p.request = nil
	p.wire.worked(p)
	p.wire.server.Drop(request, http2.NoError)
	p.cancel()
}

// failure is the error that a reply has; nil: there is none.
func (r *Reply) failure() error {
	if a, ok := r.Value.(Answer); ok {
		return a.Err
	}
	if err, ok := r.Value.(error); ok {
		return err
	}
	if r.Refused {
		return ErrConnection
	}
	return nil
}

// said is what a reply says to the client.
func (r *Reply) said() (proto.Message, error) {
	switch v := r.Value.(type) {
	case Answer:
		return v.Response, v.Err
	case error:
		return nil, v
	case proto.Message:
		return v, nil
	}
	return nil, ErrConnection
}

// isAnswered takes what has come to the client.
func (p *byteCall) isAnswered(a rpcclient.Answer) {
	switch {
	case a.Refused && !p.came, p.turnedAway && a.Code == uint32(codes.Unavailable):
		p.End(Reply{Refused: true})
	case a.Reset && p.isOver():
		p.End(Reply{Lost: true})
	case a.Refused, a.Reset:
		p.fail("it was reset. The member has begun it: %v", p.came)
	case p.given == nil:
		p.fail("it is answered, and the member has not said anything yet")
	case a.Code != uint32(p.status.Code()) || a.Text != p.status.Message() || !bytes.Equal(a.Message, p.message):
		p.fail("it is answered with code %d, %q and %d bytes. The member has said %d, %q and %d bytes",
			a.Code, a.Text, len(a.Message), p.status.Code(), p.status.Message(), len(p.message))
	default:
		p.End(*p.given)
	}
}

// giveUp tells the member that nobody waits for the answer any more.
func (p *byteCall) giveUp() {
	if p.renewals != nil {
		p.renewals.giveUp(p)
	} else if p.parts != nil {
		p.parts.hangUp()
	} else if !p.wire.over {
		if waited := p.conn.Run.World.Now() - p.givenAt; p.given != nil && waited > p.wire.takes() && p.To.Host.Calm() > waited {
			p.fail("the member has answered it %v ago, and nothing has come", waited)
		}
		p.wire.forget(p)
		p.wire.client.GiveUp(p.stream)
		p.wire.sendUp()
	}
}

// isOver says whether the member may have given the call up, as its time is over by any clock.
func (p *byteCall) isOver() bool {
	return time.Duration(p.conn.Run.Now()-p.asked) >= p.patience-p.patience*setup.DriftMost/1_000_000-time.Millisecond
}
