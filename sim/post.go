package sim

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
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/http2"
	"github.com/detcd/detcd/node/rpc"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/rpcclient"
)

// In some runs calls go as bytes, over connections as real clients have them. An errand becomes a post,
// and a stream has a byteStream. What a member does with the call stays the same. What it answers is
// kept beside the bytes, so that a run knows whether they say the same.

// PostSetup is how calls go as bytes.
type PostSetup struct {
	// Lines is how many connections all clients have to a member. 0: calls go as they are.
	Lines int
	// Cut is how many of 1,000 reads and writes come in several pieces.
	Cut    int
	Client rpcclient.Config
	Server rpc.Config
}

// pickPosts has calls go as bytes in some of the runs.
func (c *Setup) pickPosts() {
	s := prng.New(c.Seed, "posts 7456")
	if !s.Permille(200) {
		return
	}
	c.Posts = PostSetup{Lines: 1 + s.Weighted([]int{6, 2, 1}), Cut: []int{0, 100, 600}[s.Intn(3)],
		Client: rpcclient.Config{Window: []int{0, 20_000, 2000, 300}[s.Intn(4)], Frame: []int{0, 3000, 200}[s.Intn(3)], EndApart: s.Permille(300)}}
	if often := s.Branch("goodbyes"); often.Permille(400) { // connections end in good order where members do
		c.Faults["restart"] = often.Duration(4*time.Second, 20*time.Second)
	}
	h := &c.Posts.Server.Config
	h.StreamWindow, h.ConnWindow = []int{0, 1}[s.Intn(2)], []int{0, 1, 1, 1}[s.Intn(4)] // 1 is as small as can be
	h.MaxOutput = []int{0, 20_000, 300}[s.Intn(3)]
	if s.Permille(300) {
		h.PingAfter = s.Duration(time.Second, 10*time.Second)
	}
	c.Scaled = append(c.Scaled, fmt.Sprintf("calls go as bytes, over %d connections to a member", c.Posts.Lines))
}

// said is what a client says with a call.
type said struct {
	message        proto.Message
	path           string // of its method
	shown          proof
	requiresLeader bool
}

// fields are the header fields that say so.
func (s *said) fields() (f []hpack.HeaderField) {
	if s.shown.token != "" {
		f = append(f, hpack.HeaderField{Name: rpctypes.TokenFieldNameGRPC, Value: s.shown.token})
	}
	if s.requiresLeader {
		f = append(f, hpack.HeaderField{Name: rpctypes.MetadataRequireLeaderKey, Value: rpctypes.MetadataHasLeader})
	}
	return f
}

// numberField is the header field with a call's number, by which the run finds the errand.
const numberField = "simulated-call"

// post is an errand as bytes: a gRPC request and its answer.
type post struct {
	*errand
	number string
	method *rpc.Method
	sent   []byte
	wire   *wire
	stream uint32 // on the client's side
	// renewals is the stream that it goes over, if it is a renewal of a lease.
	renewals *renewals
	// parts is its own stream, if it is answered by several messages.
	parts *byteStream

	came    bool         // the member has taken the request
	request *rpc.Request // while the member works on it
	// What the member has answered, as it is, and as message or status.
	given   *reply
	givenAt time.Duration
	message []byte
	status  *status.Status
}

// posts are the calls that go as bytes.
type posts struct {
	run    *Run
	wires  []*wire // those that clients use
	made   int     // wires, all in all
	sent   []*post // by number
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

func newPosts(r *Run) *posts {
	if r.setup.Posts.Lines == 0 {
		return nil
	}
	p := &posts{run: r, server: r.setup.Posts.Server}
	p.server.MaxMessage = cmp.Or(p.server.MaxMessage, 8<<20)
	p.server.Find = func(path string) (*rpc.Method, string) { return methodsByPath[path], "unknown method " + path }
	return p
}

// Methods by their path, and by the name of their request where they have one answer for each; looked
// up, never ranged.
var methodsByRequest, methodsByPath = func() (map[protoreflect.FullName]*rpc.Method, map[string]*rpc.Method) {
	byRequest, byPath := map[protoreflect.FullName]*rpc.Method{}, map[string]*rpc.Method{}
	for _, file := range []protoreflect.FileDescriptor{pb.File_rpc_proto, v3lockpb.File_v3lock_proto, v3electionpb.File_v3election_proto} {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			for j := range service.Methods().Len() {
				m := service.Methods().Get(j)
				method := &rpc.Method{Path: fmt.Sprintf("/%s/%s", service.FullName(), m.Name()), Single: !m.IsStreamingClient()}
				if byPath[method.Path] = method; m.IsStreamingClient() == m.IsStreamingServer() {
					byRequest[m.Input().FullName()] = method
				}
			}
		}
	}
	return byRequest, byPath
}()

// take sends an errand as bytes. It returns false if that can't be.
func (s *posts) take(e *errand) bool {
	if s == nil || e.said == nil {
		return false
	}
	method := methodsByPath[e.said.path]
	p := &post{errand: e, number: strconv.Itoa(len(s.sent)), method: method}
	p.sent = encode(e.said.message)
	e.post = p
	s.sent = append(s.sent, p)
	s.run.counts.Posts++
	switch {
	case inParts(method.Path):
		p.askForParts()
	case method.Single:
		s.wireOf(e.conn, e.to).send(p)
	default:
		s.renew(p)
	}
	return true
}

// askForParts sends a call that is answered by several messages.
func (p *post) askForParts() {
	b := p.conn.run.posts.open(p.conn, p.to, p.said)
	p.parts, p.wire = b, b.wire
	b.ended = func() { p.end(reply{lost: true}) }
	b.say(p.said.message, p.arrive)
	if p.lostThere {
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
func (p *post) fields() []hpack.HeaderField {
	return append([]hpack.HeaderField{{Name: numberField, Value: p.number},
		{Name: "grpc-timeout", Value: strconv.FormatInt(p.patience.Milliseconds(), 10) + "m"}}, p.said.fields()...)
}

// heard is what a member knows of the caller, as it begins a call: what the header fields say.
func (s *posts) heard(who call.Caller) call.Caller {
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
func (s *posts) shown(who *identity) proof {
	if s == nil || s.beginning.request == nil {
		return who.show()
	}
	return s.beginning.said.shown
}

const promisePosts = "each call comes once and whole, and is answered once, with what the member has said to it"

func (p *post) fail(format string, args ...any) {
	p.conn.run.fail(&Failure{Promise: promisePosts, Story: fmt.Sprintf("call %s of client %d to %s, %s: ", p.number, p.conn.id, p.to.name, p.method.Path) +
		fmt.Sprintf(format, args...)})
}

// begin has the member begin a call, in a turn.
func (s *posts) begin(w *wire, e *rpc.Event) {
	if name, found := e.Request.Field(streamField); found {
		if n, err := strconv.Atoi(name); err == nil && n < len(s.streams) {
			s.streams[n].begins(w, e)
			return
		}
	}
	number, _ := e.Request.Field(numberField)
	n, err := strconv.Atoi(number)
	if err != nil || n >= len(s.sent) {
		s.run.fail(&Failure{Promise: promisePosts, Story: fmt.Sprintf("a call came to %s that nobody has made: %q", w.to.name, number)})
		return
	}
	p := s.sent[n]
	if p.came || p.wire != w || e.Request.Method != p.method || !bytes.Equal(e.Data, p.sent) {
		p.fail("it came to %s as %d bytes for %s, and was %d. It had come before: %v", w.to.name, len(e.Data), e.Request.Method.Path, len(p.sent), p.came)
		return
	}
	p.came = true
	if p.over == nil && !p.evenLate {
		w.server.Drop(e.Request, http2.Cancel)
		return
	}
	p.request = e.Request
	e.Request.Owner = p
	w.working = append(w.working, p)
	if w.leaving != nil {
		p.refuse()
		return
	}
	s.beginning = began{p.said, e.Request}
	p.arrive()
	s.beginning = began{}
}

// answer is what the member says to the call, in a turn.
func (p *post) answer(r reply) {
	p.given, p.givenAt = &r, p.conn.run.world.Now()
	switch {
	case p.renewals != nil:
		p.renewals.tell(p)
	case p.parts != nil:
		p.parts.finish(r.failure(), func() { p.end(r) })
	case p.request != nil:
		p.sendAnswer()
	}
	if p.lostBack {
		p.wire.breakSoon()
	}
}

func (p *post) sendAnswer() {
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
func (p *post) abandoned() {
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
func (r *reply) failure() error {
	if a, ok := r.value.(answer); ok {
		return a.err
	}
	if err, ok := r.value.(error); ok {
		return err
	}
	if r.refused {
		return errConnection
	}
	return nil
}

// said is what a reply says to the client.
func (r *reply) said() (proto.Message, error) {
	switch v := r.value.(type) {
	case answer:
		return v.response, v.err
	case error:
		return nil, v
	case proto.Message:
		return v, nil
	}
	return nil, errConnection
}

// isAnswered takes what has come to the client.
func (p *post) isAnswered(a rpcclient.Answer) {
	switch {
	case a.Refused && !p.came:
		p.end(reply{refused: true})
	case a.Reset && p.isOver():
		p.end(reply{lost: true})
	case a.Refused, a.Reset:
		p.fail("it was reset. The member has begun it: %v", p.came)
	case p.given == nil:
		p.fail("it is answered, and the member has not said anything yet")
	case a.Code != uint32(p.status.Code()) || a.Text != p.status.Message() || !bytes.Equal(a.Message, p.message):
		p.fail("it is answered with code %d, %q and %d bytes. The member has said %d, %q and %d bytes",
			a.Code, a.Text, len(a.Message), p.status.Code(), p.status.Message(), len(p.message))
	default:
		p.end(*p.given)
	}
}

// giveUp tells the member that nobody waits for the answer any more.
func (p *post) giveUp() {
	if p.renewals != nil {
		p.renewals.giveUp(p)
	} else if p.parts != nil {
		p.parts.hangUp()
	} else if !p.wire.over {
		if waited := p.conn.run.world.Now() - p.givenAt; p.given != nil && waited > p.wire.takes() && p.to.host.Calm() > waited {
			p.fail("the member has answered it %v ago, and nothing has come", waited)
		}
		p.wire.forget(p)
		p.wire.client.GiveUp(p.stream)
		p.wire.sendUp()
	}
}

// isOver says whether the member may have given the call up, as its time is over by any clock.
func (p *post) isOver() bool {
	return time.Duration(p.conn.run.now()-p.asked) >= p.patience-p.patience*driftMost/1_000_000-time.Millisecond
}
