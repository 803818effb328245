package apiserver

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/frontend"
	ours "github.com/detcd/detcd/node/api/http2"
	"github.com/detcd/detcd/node/port"
)

// answering owns a call, and answers it with a message as soon as it may.
type answering struct {
	mu         sync.Mutex
	call       *frontend.Stream
	message    func() frontend.Message
	made, over bool
}

func answerWith(c *frontend.Stream, b []byte) {
	own(c, func() frontend.Message { return frontend.Buffered(mem.BufferSlice{mem.SliceBuffer(b)}) }).Run()
}

func own(c *frontend.Stream, message func() frontend.Message) *answering {
	a := &answering{call: c, message: message}
	c.Own(a)
	return a
}

func (a *answering) Wake() { a.call.Schedule(a) }

func (a *answering) Run() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for !a.over {
		progress, err := port.Moving, a.call.Ended()
		switch {
		case err != nil:
		case a.made:
			progress, err = a.call.Push()
		default:
			a.made, err = true, a.call.Send(a.message())
		}
		if a.over = err != nil || progress == port.Sent; a.over {
			a.call.Finish(frontend.StatusOf(err))
		} else if progress == port.Stalled {
			return
		}
	}
}

// lookupAsk makes Ask an API method, whose calls have no handler.
func lookupAsk(path string) *frontend.Method {
	if path != "/test.Script/Ask" {
		return nil
	}
	return frontend.Lookup(pb.KV_Put_FullMethodName)
}

// starting is a server that has begin called with each call of the method Ask.
func starting(t *testing.T, w way, limits ours.Config, begin func(*frontend.Stream)) dialer {
	return startingWithin(t, w, connConfig{HTTP2: limits}, begin)
}

func startingWithin(t *testing.T, w way, config connConfig, begin func(*frontend.Stream)) dialer {
	config.Lookup = lookupAsk
	config.Start = func(calls []*frontend.Stream, _ *peerInfo) {
		for _, c := range calls {
			begin(c)
		}
	}
	server := newServer(t, config)
	server.RegisterService(&scriptService, &script{talk: func(s grpc.ServerStream) error { return echo(&account{}, s) }})
	return serving(t, server, w)
}

// Answers of all sizes, whole and in pieces, plain and compressed: at once, by a task, and aside.
func TestCalls_AreAnsweredBesideOthers(t *testing.T) {
	for _, w := range ways {
		t.Run(w.name, func(t *testing.T) {
			t.Parallel()
			var begun atomic.Int64
			d := starting(t, w, ours.Config{}, func(c *frontend.Stream) {
				if !c.Method().Unary || c.Field("te") != "trailers" {
					t.Errorf("%v %q", c.Method(), c.Field("te"))
				}
				got, _, _ := c.Receive()
				b, n := append([]byte(nil), got...), begun.Add(1)
				a := own(c, func() frontend.Message {
					if n%2 == 0 {
						return frontend.Buffered(mem.BufferSlice{mem.SliceBuffer(b[:len(b)/2]), mem.SliceBuffer(b[len(b)/2:])})
					}
					return frontend.Chunked(len(b), func() (piece []byte, _ error) {
						piece, b = b[:min(len(b), 7000)], b[min(len(b), 7000):]
						return piece, nil
					})
				})
				switch n % 3 {
				case 0:
					a.Run()
				case 1:
					go c.Schedule(a)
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
		d := starting(t, ways[0], ours.Config{}, func(c *frontend.Stream) {
			rest := b
			own(c, func() frontend.Message {
				return frontend.Chunked(size, func() (piece []byte, _ error) {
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
	calls, woken := make(chan *frontend.Stream, 2), make(signal, 1)
	p := starting(t, ways[0], ours.Config{MaxStreams: 1}, func(c *frontend.Stream) {
		c.Own(woken)
		calls <- c
	}).byHand(t)
	for i, leave := range []func(){func() { p.WriteRSTStream(1, http2.ErrCodeCancel) }, func() { p.Conn.Close() }} {
		p.request(uint32(2*i+1), false)
		p.WriteData(uint32(2*i+1), true, framed(""))
		c := <-calls
		if c.Ended() != nil {
			t.Error("its client waits")
		}
		leave()
		if <-woken; c.Ended() != call.ErrClientGone {
			t.Errorf("woken with %v", c.Ended())
		}
		c.Finish(nil)
	}
}
