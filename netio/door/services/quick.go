package services

import (
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/netio/door/rpcserver"
	"github.com/detcd/detcd/netio/door/wire"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/statemachine"
)

// Most calls by far are puts, transactions, reads of one key, and grants and ends of leases. They
// need no goroutine: the reader of their connection begins all that have come together, the member
// is asked for what they need in one turn, and whoever writes to their client next makes the
// answers. What may take long goes to the method's handler: see carry.go.

// quickly is how a method is served without a goroutine.
type quickly interface {
	begin(srv *Server, m *method, c *rpcserver.Call) call.Wait
}

// quickMethod makes calls of one method.
type quickMethod[Req, Resp any] struct {
	unary func(*Server) *call.Unary[*Req, Resp]
	// long says that a request may take long. view is the newest at hand.
	long func(r *Req, view *statemachine.View) bool
	// weight is about how many bytes such a request looks at. Nil: it never takes long.
	weight func(r *Req, view *statemachine.View) int64
	// count counts the answer, and encode makes of it what the codec takes.
	count  func(*Server, Resp)
	encode func(Resp) any
	// small, unless nil, appends the encoded answer where b has room for it, and else returns nil.
	small func(b []byte, r Resp) []byte
	// spare are calls that are over, for use again: a call is much larger than its request, which the
	// member may keep.
	spare sync.Pool
}

// quickMethods are all of them, by their full names.
var quickMethods = map[string]quickly{
	pb.KV_Range_FullMethodName: &quickMethod[pb.RangeRequest, call.RangeAnswer]{
		unary: func(srv *Server) *call.Unary[*pb.RangeRequest, call.RangeAnswer] { return &srv.timedRange },
		long: func(r *pb.RangeRequest, v *statemachine.View) bool {
			return len(r.RangeEnd) > 0 || v.InFileAt(r.Key, r.Revision)
		},
		weight: func(r *pb.RangeRequest, v *statemachine.View) int64 { return v.RangeWeight(r) },
		count:  func(srv *Server, _ call.RangeAnswer) { srv.traffic.operations.ranges.Add(1) },
		encode: func(a call.RangeAnswer) any { return wire.EncodeRange(wire.HeaderOf(a.Header), a.Result) },
		small: func(b []byte, a call.RangeAnswer) []byte {
			return wire.AppendSmallRange(b, wire.HeaderOf(a.Header), a.Result)
		},
	},
	pb.KV_Put_FullMethodName:            quick(&call.Put, nil, func(srv *Server, _ *pb.PutResponse) { srv.traffic.operations.puts.Add(1) }),
	pb.KV_Txn_FullMethodName:            quick(&call.Txn, txnWeight, func(srv *Server, r *pb.TxnResponse) { srv.traffic.operations.countTxn(r) }),
	pb.Lease_LeaseGrant_FullMethodName:  quick(&call.LeaseGrant, nil, countGrant),
	pb.Lease_LeaseRevoke_FullMethodName: quick(&call.LeaseRevoke, nil, func(*Server, *pb.LeaseRevokeResponse) {}),
}

func countGrant(srv *Server, r *pb.LeaseGrantResponse) {
	srv.traffic.leaseTTL.Observe(float64(r.GetTTL()))
}

// quick is a method whose requests go through the log, which does their work. A transaction that only
// reads does not, and then may take long.
func quick[Req, Resp any](u *call.Unary[*Req, *Resp], weight func(*Req, *statemachine.View) int64, count func(*Server, *Resp)) quickly {
	return &quickMethod[Req, *Resp]{
		unary:  func(*Server) *call.Unary[*Req, *Resp] { return u },
		long:   func(*Req, *statemachine.View) bool { return true },
		weight: weight,
		count:  count,
		encode: func(r *Resp) any { return r },
	}
}

// begin is rpcserver.Config.Quick: it begins all calls that one read has brought.
func (srv *Server) begin(calls []rpcserver.Call) {
	room := waitLists.Get().(*[]call.Wait)
	waits := *room
	for i := range calls {
		m := calls[i].Method.(*method)
		if w := m.quickly.begin(srv, m, &calls[i]); w.For != nil {
			waits = append(waits, w)
		}
	}
	srv.backend.Ask(waits)
	clear(waits)
	*room = waits[:0]
	waitLists.Put(room)
}

// These are needed for a moment only. Made anew each time, they were half of the garbage of a read.
var (
	waitLists    = sync.Pool{New: func() any { return new([]call.Wait) }}
	smallAnswers = sync.Pool{New: func() any { return new(smallAnswer) }}
)

// smallAnswer has room for most answers with one key.
type smallAnswer [4 << 10]byte

// quickCall is a call on its way.
type quickCall[Req, Resp any] struct {
	rpcserver.Call
	srv     *Server
	method  *method
	how     *quickMethod[Req, Resp]
	start   time.Time
	way     waitLog
	request *Req
	pending call.Pending[*Req, Resp]
	got     call.Result // what came of the last wait
}

func (q *quickMethod[Req, Resp]) begin(srv *Server, m *method, at *rpcserver.Call) call.Wait {
	c := q.newCall()
	c.Call, c.srv, c.method, c.how, c.start, c.request = *at, srv, m, q, time.Now(), new(Req)
	if err := srv.codec.Unmarshal(mem.BufferSlice{mem.SliceBuffer(at.Message)}, c.request); err != nil {
		c.Fail(status.Newf(codes.Internal, "grpc: failed to unmarshal the received message: %v", err))
		return call.Wait{}
	}
	c.Message = nil
	srv.begun(m, c.Field)
	who := srv.caller(c.Field, c.Peer().TLS, c.Peer().Host)
	who.Patience = c
	c.pending.Begin(srv.gate, srv.backend, who, q.unary(srv), c.request)
	return c.goOn()
}

// Ended implements node.Patience.
func (c *quickCall[Req, Resp]) Ended() error { return patience(c.Err()) }

func (q *quickMethod[Req, Resp]) newCall() *quickCall[Req, Resp] {
	if c, ok := q.spare.Get().(*quickCall[Req, Resp]); ok {
		return c
	}
	return new(quickCall[Req, Resp])
}

// goOn takes the call on until it has to wait for the member, or is over.
func (c *quickCall[Req, Resp]) goOn() call.Wait {
	for {
		need := c.pending.Next()
		switch need.Kind {
		case call.Nothing:
			c.end()
			return call.Wait{}
		case call.Work:
			if c.isLong() {
				go c.workAlone()
				return call.Wait{}
			}
			c.work(nil)
			continue
		}
		c.way.begin(need)
		if need.Kind == call.Linearize {
			if v, ok := c.srv.backend.TryLinearize(); ok {
				c.resume(call.Result{View: v})
				continue
			}
		}
		return call.Wait{Need: need, For: c}
	}
}

// work does the call's work, or fails the call with refused.
func (c *quickCall[Req, Resp]) work(refused error) {
	c.way.begin(call.Need{Kind: call.Work})
	c.resume(call.Result{Err: refused})
}

func (c *quickCall[Req, Resp]) resume(r call.Result) {
	c.way.end(r.Applied.Index)
	c.pending.Resume(r)
}

func (c *quickCall[Req, Resp]) isLong() bool {
	v := c.srv.backend.AcquireView()
	defer v.Release()
	return c.how.long(c.request, v)
}

// workAlone goes on in a goroutine of the call's own.
func (c *quickCall[Req, Resp]) workAlone() {
	at := c.Call // the call may be over, and in use again
	c.work(c.awaitTurn())
	work := c.Work // it has a place only as long as the call computes or answers
	if w := c.goOn(); w.For != nil {
		work.Pause()
		c.askFor(w)
	}
	at.Flush()
}

// awaitTurn waits until it is the client's turn, if the work is long.
func (c *quickCall[Req, Resp]) awaitTurn() (err error) {
	if c.how.weight == nil {
		return nil
	}
	v := c.srv.backend.AcquireView()
	weight := c.how.weight(c.request, v)
	v.Release()
	if c.Work, err = c.srv.longWork(c.pending.Next().Client, weight); c.Work == nil || err != nil {
		return err
	}
	c.Work.Step(nil)
	return c.Ended()
}

func (c *quickCall[Req, Resp]) askFor(w call.Wait) {
	if w.For != nil {
		c.srv.backend.Ask([]call.Wait{w})
	}
}

// Resumed implements call.Waiter.
func (c *quickCall[Req, Resp]) Resumed(r call.Result) {
	c.got = r
	c.Soon(c)
}

// Run implements rpcserver.Task.
func (c *quickCall[Req, Resp]) Run() {
	r := c.got
	c.got = call.Result{}
	c.resume(r)
	c.askFor(c.goOn())
}

// end answers the call, and is the last that is done with it.
func (c *quickCall[Req, Resp]) end() {
	resp, _, err := c.pending.Answer()
	var answer outgoing
	if err == nil {
		c.how.count(c.srv, resp)
		answer, err = c.encode(resp)
	}
	c.pending.Release()
	took := time.Since(c.start)
	st := statusOf(err)
	c.method.finish(st.Code(), took, nil)
	if c.srv.isSlow(c.method, took) {
		c.srv.warnSlow(c.Peer().Addr, c.method, c.start, took, &c.way, err)
	}
	switch {
	case err != nil:
		c.Fail(st)
	case answer.room != nil:
		c.AnswerSmall(answer.small)
		smallAnswers.Put(answer.room)
	case answer.next != nil:
		c.AnswerInPieces(answer.size, answer.next)
	default:
		c.Answer(answer.data)
	}
	c.srv.underWay.Add(-1)
	how := c.how
	*c = quickCall[Req, Resp]{}
	how.spare.Put(c)
}

func (c *quickCall[Req, Resp]) encode(resp Resp) (outgoing, error) {
	if c.how.small != nil {
		room := smallAnswers.Get().(*smallAnswer)
		if b := c.how.small(room[:0], resp); b != nil {
			c.srv.codec.Sent.Add(uint64(len(b)))
			return outgoing{small: b, room: room}, nil
		}
		smallAnswers.Put(room)
	}
	return c.srv.outgoing(c.how.encode(resp))
}

// The server finds these by type assertions. Without the first, large lists would be unpacked whole.
var (
	_ rpcserver.PieceCodec = (*wire.Codec)(nil)
	_ rpcserver.SmallCodec = (*wire.Codec)(nil)
)

// outgoing is an encoded answer: data; or small, which lies in room; or size bytes that next makes
// piece by piece.
type outgoing struct {
	data  mem.BufferSlice
	small []byte
	room  *smallAnswer
	size  int
	next  func() ([]byte, error)
}

func (srv *Server) outgoing(m any) (o outgoing, err error) {
	if o.size, o.next = srv.codec.InPieces(m); o.next != nil {
		return o, nil
	}
	if o.data, err = srv.codec.Marshal(m); err != nil {
		err = status.Errorf(codes.Internal, "grpc: error while marshaling: %v", err)
	}
	return o, err
}

// quicken has a server begin such calls.
func (srv *Server) quicken(s *rpcserver.Server) {
	if srv.config.Tracer != nil {
		return // spans are for calls with a context
	}
	for path, q := range quickMethods {
		m := srv.methods.byName[path]
		m.quickly = q
		s.Quicken(path, m)
	}
}
