package rpcserver

import (
	"context"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	ours "github.com/detcd/detcd/node/http2"
	"github.com/detcd/detcd/node/port"
)

// answering owns a call, and answers it with a message as soon as it may.
type answering struct {
	mu         sync.Mutex
	call       *Call
	message    func() Message
	made, over bool
}

func answerWith(c *Call, b []byte) {
	own(c, func() Message { return Whole(mem.BufferSlice{mem.SliceBuffer(b)}) }).Run()
}

func own(c *Call, message func() Message) *answering {
	a := &answering{call: c, message: message}
	c.Own(a)
	return a
}

func (a *answering) Wake() { a.call.Soon(a) }

func (a *answering) Run() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for !a.over {
		progress, err := port.Moving, a.call.Err()
		switch {
		case err != nil:
		case a.made:
			progress, err = a.call.Push()
		case a.call.Ready(0):
			a.made, err = true, a.call.Send(a.message())
		default:
			return
		}
		if a.over = err != nil || progress == port.Sent; a.over {
			a.call.Finish(StatusOf(err))
		} else if progress == port.Stalled {
			return
		}
	}
}

// diverted is a server that has begin called with each call of the method Ask.
func diverted(t *testing.T, w way, limits ours.Config, begin func(*Call)) dialer {
	return divertedWithin(t, w, Config{HTTP2: limits}, begin)
}

func divertedWithin(t *testing.T, w way, config Config, begin func(*Call)) dialer {
	config.Begin = func(calls []*Call) {
		for _, c := range calls {
			begin(c)
		}
	}
	server := newServer(t, config)
	server.RegisterService(&scriptService, &script{talk: func(s grpc.ServerStream) error { return echo(&account{}, s) }})
	server.Divert("/test.Script/Ask", "diverted")
	return serving(t, server, w)
}

// Answers of all sizes, whole and in pieces, plain and compressed: at once, by a task, and aside.
func TestCalls_AreAnsweredBesideOthers(t *testing.T) {
	for _, w := range ways {
		t.Run(w.name, func(t *testing.T) {
			t.Parallel()
			var begun atomic.Int64
			d := diverted(t, w, ours.Config{}, func(c *Call) {
				if c.Method() != "diverted" || c.Field("te") != "trailers" || c.Peer().Addr == nil {
					t.Errorf("%v %q", c.Method(), c.Field("te"))
				}
				got, _, _ := c.Receive()
				b, n := append([]byte(nil), got...), begun.Add(1)
				a := own(c, func() Message {
					if n%2 == 0 {
						return Whole(mem.BufferSlice{mem.SliceBuffer(b[:len(b)/2]), mem.SliceBuffer(b[len(b)/2:])})
					}
					return InPieces(len(b), func() (piece []byte, _ error) {
						piece, b = b[:min(len(b), 7000)], b[min(len(b), 7000):]
						return piece, nil
					})
				})
				switch n % 3 {
				case 0:
					a.Run()
				case 1:
					go c.Soon(a)
				default:
					go func() {
						a.Run()
						c.Flush()
					}()
				}
			})
			var all sync.WaitGroup
			for range 2 {
				c := d.connect(t)
				for k := range 4 {
					all.Go(func() { asksInAllSizes(t, c, k+1) })
				}
			}
			all.Wait()
		})
	}
}

func asksInAllSizes(t *testing.T, c *grpc.ClientConn, factor int) {
	for i := range 20 {
		want := strings.Repeat("x", i*i*factor*150)
		var options []grpc.CallOption
		if i%5 == 4 {
			options = append(options, grpc.UseCompressor("gzip"))
		}
		if got, err := ask(t.Context(), c, want, options...); err != nil || got != want {
			t.Errorf("%d bytes for %d: %v", len(got), len(want), err)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	go cancel()
	ask(ctx, c, large)
	s, err := c.NewStream(t.Context(), talk, "/test.Script/Talk")
	if err == nil {
		s.SendMsg(&text{Value: "x"})
		err = s.RecvMsg(&text{})
		s.CloseSend()
	}
	if err != nil {
		t.Error(err)
	}
}

// No client takes a message for whole whose pieces do not add up.
func TestCalls_WhosePiecesDoNotFitFail(t *testing.T) {
	b, _ := proto.Marshal(&text{Value: "abc"})
	for _, size := range []int{len(b) - 1, len(b) + 1} {
		d := diverted(t, ways[0], ours.Config{}, func(c *Call) {
			rest := b
			own(c, func() Message {
				return InPieces(size, func() (piece []byte, _ error) {
					piece, rest = rest, nil
					return piece, nil
				})
			}).Run()
		})
		if got, err := ask(t.Context(), d.connect(t), ""); status.Code(err) != codes.Internal {
			t.Errorf("%d bytes: %q, %v", size, got, err)
		}
	}
}

// The owner of a call whose client has gone is woken, and the call's place is free once it ends.
func TestCalls_OfClientsThatHaveGone(t *testing.T) {
	calls, woken := make(chan *Call, 2), make(signal, 1)
	p := diverted(t, ways[0], ours.Config{MaxStreams: 1}, func(c *Call) {
		c.Own(woken)
		calls <- c
	}).byHand(t)
	for i, leave := range []func(){func() { p.WriteRSTStream(1, http2.ErrCodeCancel) }, func() { p.Conn.Close() }} {
		p.request(uint32(2*i+1), false)
		p.WriteData(uint32(2*i+1), true, framed(""))
		c := <-calls
		if c.Err() != nil {
			t.Error("its client waits")
		}
		leave()
		if <-woken; c.Err() != context.Canceled {
			t.Errorf("woken with %v", c.Err())
		}
		c.Finish(nil)
	}
}

// Calls wait while their client has too much to read, and each is answered once it reads.
func TestCalls_WaitWhileTooMuchIsUnread(t *testing.T) {
	const asked, size = 3 * unreadMost / unreadEach, unreadEach
	var begun, made atomic.Int64
	b := make([]byte, size)
	p := diverted(t, ways[0], ours.Config{}, func(c *Call) {
		own(c, func() Message {
			made.Add(1)
			return Whole(mem.BufferSlice{mem.SliceBuffer(b)})
		}).Run()
		begun.Add(1)
	}).byHand(t)
	for i := range uint32(asked) {
		p.request(2*i+1, false)
		p.WriteData(2*i+1, true, framed(""))
	}
	eventually(t, func() bool { return begun.Load() == asked })
	if n := made.Load(); n > unreadMost/size+1 {
		t.Errorf("%d answers were made for a client that reads nothing", n)
	}
	p.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 2 * size})
	p.WriteWindowUpdate(0, 1<<30)
	for ended := 0; ended < asked; {
		f, err := p.ReadFrame()
		if _, reset := f.(*http2.RSTStreamFrame); err != nil || reset {
			t.Fatalf("after %d answers: %v, %v", ended, f, err)
		}
		if f.Header().Type == http2.FrameHeaders && f.Header().Flags.Has(http2.FlagHeadersEndStream) {
			ended++
		}
	}
	if made.Load() != asked {
		t.Errorf("%d of %d answers were made", made.Load(), asked)
	}
}

// What an answer will take counts before it is pushed, and that of a write before it is made.
func TestCalls_CountAnswersThatHaveNotBegunToLeave(t *testing.T) {
	for limit, fit := range map[int64]int{math.MaxInt64: 64, 256 << 20: 16, 1: 8} {
		countAnswers(t, limit, fit)
	}
}

func countAnswers(t *testing.T, limit int64, fit int) {
	b := make([]byte, unreadEach)
	for name, ready := range map[string]func(*Call) bool{
		"made":     func(c *Call) bool { return c.Ready(0) && c.Send(Whole(mem.BufferSlice{mem.SliceBuffer(b)})) == nil },
		"promised": func(c *Call) bool { return c.Ready(unreadEach) && c.Ready(0) },
	} {
		calls := make(chan *Call, fit+1)
		p := divertedWithin(t, ways[0], Config{MemoryLimit: func() int64 { return limit }},
			func(c *Call) { calls <- c }).byHand(t)
		var all []*Call
		for i := range uint32(fit + 1) {
			p.request(2*i+1, false)
			p.WriteData(2*i+1, true, framed(""))
			if all = append(all, <-calls); ready(all[i]) != (int(i) < fit) {
				t.Errorf("%s: call %d is ready: %v", name, i, int(i) >= fit)
			}
		}
		woken := make(signal, 1)
		all[fit].Own(woken)
		for _, c := range all[:fit] {
			c.Finish(nil)
		}
		if <-woken; !ready(all[fit]) {
			t.Errorf("%s: the last one is not ready", name)
		}
		all[fit].Finish(nil)
	}
}

// A list asks again when it has its place, and a backup for each piece. By then others have come.
func TestCalls_OnceAdmittedHaveRoomForAnAnswer(t *testing.T) {
	c := &conn{server: &Server{}}
	single := new(method)
	single.Single = true
	call := func() *Call { return &Call{conn: c, method: single, backlog: &c.load.reads} }
	first, second := call(), call()
	if !first.Ready(0) || !second.Ready(0) {
		t.Fatal("an idle connection is not ready")
	}
	for call().Ready(unreadEach) {
	}
	if call().Ready(0) || !first.Ready(0) || !first.Ready(0) {
		t.Error("only an admitted call is to go on")
	}
	if _ = first.Send(Message{left: unreadEach}); second.Ready(0) {
		t.Error("admitted calls have no bound")
	}
	if first.leaves(0); first.Ready(0) {
		t.Error("a stream goes on for ever ahead of those that wait")
	}
}

// A compressed request counts by what it takes once it is read.
func TestCalls_TooManyBytesOfRequestsAreRefused(t *testing.T) {
	refused := make(chan error, 2)
	d := diverted(t, ways[0], ours.Config{}, func(c *Call) {
		c.conn.mu.Lock()
		c.conn.load.asked += askedMost // as if others had come meanwhile
		c.conn.mu.Unlock()
		_, _, err := c.Receive()
		refused <- err
		c.Finish(StatusOf(err))
	})
	c := d.connect(t)
	for _, options := range [][]grpc.CallOption{{grpc.UseCompressor("gzip")}, nil} {
		if _, err := ask(t.Context(), c, "x", options...); status.Code(err) != codes.Unavailable {
			t.Errorf("error %v", err)
		}
	}
	if len(refused) != 1 {
		t.Error("the second call was begun")
	}
}

// Under a memory limit, all connections together have a bound. Each can still get on.
func TestCalls_OfManyConnectionsShareABound(t *testing.T) {
	calls, limit := make(chan *Call), new(atomic.Int64)
	d := divertedWithin(t, ways[0], Config{MemoryLimit: limit.Load}, func(c *Call) { calls <- c })
	// fill makes calls on a new connection until one has to wait.
	fill := func() (ready []*Call, waits *Call) {
		limit.Store(math.MaxInt64) // the limit comes when the connection is open
		p := d.byHand(t)
		for stream := uint32(1); ; stream += 2 {
			p.request(stream, false)
			p.WriteData(stream, true, framed(""))
			c := <-calls
			if limit.Store(1); !c.Ready(unreadEach) {
				return ready, c
			}
			ready = append(ready, c)
		}
	}
	var others []*Call
	for range crowdedAt {
		ready, waits := fill()
		waits.Finish(nil)
		others = append(others, ready...)
	}
	ready, waits := fill()
	if len(others) != crowdedAt*unreadLeast/unreadEach || len(ready) != 2 {
		t.Errorf("%d answers fit on the first connections, %d on the last", len(others), len(ready))
	}
	woken := make(signal, 1)
	waits.Own(woken)
	for _, c := range others {
		c.Finish(nil)
	}
	if <-woken; !waits.Ready(unreadEach) {
		t.Error("a call still waits for connections that have read everything")
	}
	for _, c := range append(ready, waits) {
		c.Finish(nil)
	}
}
