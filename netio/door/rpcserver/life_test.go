package rpcserver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	ours "github.com/detcd/detcd/node/http2"
)

// Clients are always connected to one of several servers, each of which is shut down in turn.
func TestShutdown_LosesNoCall(t *testing.T) {
	for _, w := range ways {
		t.Run(w.name, func(t *testing.T) {
			t.Parallel()
			s := &script{
				ask:   repeat,
				talk:  func(s grpc.ServerStream) error { return echo(&account{}, s) },
				plain: func(w http.ResponseWriter, r *http.Request) { io.Copy(w, r.Body) },
			}
			server, d := listens(t, w, Config{}, s)
			var now atomic.Pointer[dialer]
			now.Store(&d)
			moving := dialer{secure: d.secure, dial: func(ctx context.Context) (net.Conn, error) { return now.Load().dial(ctx) }}
			if w.name == "tls" {
				moving.secure = nil // each server has its own authority, so the dialer makes the handshake
				moving.dial = func(ctx context.Context) (net.Conn, error) { return now.Load().secured(ctx) }
			}
			client := clientOf(t)
			client.Transport.(*http.Transport).DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) { return moving.dial(ctx) }

			ctx, cancel := context.WithTimeout(t.Context(), 40*time.Second)
			defer cancel()
			var calls []*atomic.Int64 // of each worker
			var all sync.WaitGroup
			work := func(call func(i int) error) {
				made := new(atomic.Int64)
				calls = append(calls, made)
				all.Go(func() {
					for i := 0; ctx.Err() == nil; i++ {
						if err := call(i); err != nil {
							t.Errorf("call %d: %v", i, err)
							cancel()
							return
						}
						made.Add(1)
					}
				})
			}
			// more waits until each worker has begun another call: then it is connected to the latest server.
			more := func() {
				var before []int64
				for _, made := range calls {
					before = append(before, made.Load())
				}
				for i, made := range calls {
					for made.Load() < before[i]+2 && ctx.Err() == nil {
						time.Sleep(time.Millisecond)
					}
				}
			}
			for range 2 {
				c := moving.connect(t)
				for range 2 {
					work(func(i int) error {
						want := fmt.Sprint(i, large[:i%20*1000])
						got, err := ask(t.Context(), c, want)
						if err == nil && got != want {
							err = errors.New("another answer")
						}
						return err
					})
				}
				work(func(int) error {
					s, err := c.NewStream(t.Context(), talk, "/test.Script/Talk")
					for range 3 {
						if err == nil {
							err = s.SendMsg(&text{Value: "x"})
						}
						if err == nil {
							err = s.RecvMsg(&text{})
						}
					}
					if err == nil {
						s.CloseSend()
						if err = s.RecvMsg(&text{}); err == io.EOF {
							return nil
						}
					}
					return err
				})
			}
			work(func(i int) error {
				r, _ := http.NewRequest("GET", "http://x", nil)
				resp, err := client.Do(r)
				if err == nil {
					resp.Body.Close()
				}
				return err
			})
			for range 4 {
				more()
				next, d := listens(t, w, Config{}, s)
				now.Store(&d)
				ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
				if err := server.Shutdown(ctx); err != nil {
					t.Error(err)
				}
				cancel()
				server = next
			}
			more()
			cancel()
			all.Wait()
		})
	}
}

func TestClose_EndsHandlersThatWait(t *testing.T) {
	for _, w := range ways {
		t.Run(w.name, func(t *testing.T) {
			t.Parallel()
			working := make(chan struct{})
			block := func(ctx context.Context) error {
				working <- struct{}{}
				<-ctx.Done()
				return ctx.Err()
			}
			server, d := listens(t, w, Config{}, &script{
				ask:   func(ctx context.Context, _ string) (any, error) { return nil, block(ctx) },
				talk:  func(s grpc.ServerStream) error { return block(s.Context()) },
				plain: func(w http.ResponseWriter, r *http.Request) { block(r.Context()) },
			})
			p := d.byHand(t)
			p.request(1, false)
			p.WriteData(1, true, framed(""))
			p.request(3, true, ":path", "/test.Script/Talk")
			p.request(5, true, ":method", "GET", "content-type", "text/plain")
			for range 3 {
				<-working
			}
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
			defer cancel()
			if err := server.Shutdown(ctx); err != context.DeadlineExceeded {
				t.Errorf("with handlers that wait: %v", err)
			}
			ended := make(chan struct{})
			go func() {
				server.Close()
				close(ended)
			}()
			select {
			case <-ended:
			case <-time.After(10 * time.Second):
				t.Fatal("Close waits for ever")
			}
		})
	}
}

// soon answers quick calls, some at once, others by a task.
type soon struct {
	Call
	answer func(*Call)
}

func (s *soon) Run() { s.answer(&s.Call) }

func TestQuickCalls_AreAnsweredBesideOthers(t *testing.T) {
	for _, w := range ways {
		t.Run(w.name, func(t *testing.T) {
			t.Parallel()
			var quick, slow atomic.Int64
			server := newServer(t, Config{Quick: func(calls []Call) {
				for _, c := range calls {
					quick.Add(1)
					if c.Method != "quick" || c.Field("te") != "trailers" || c.Peer().Addr == nil {
						t.Errorf("%v %q", c.Method, c.Field("te"))
					}
					var question text
					if err := proto.Unmarshal(c.Message, &question); err != nil {
						t.Error(err)
					}
					reply := func(c *Call) {
						if question.Value == "fail" {
							c.Fail(status.New(codes.Aborted, "as you like"))
							return
						}
						b, _ := proto.Marshal(&question)
						half := len(b) / 2
						c.Answer(mem.BufferSlice{mem.SliceBuffer(b[:half]), mem.SliceBuffer(b[half:])})
					}
					switch len(question.Value) % 3 {
					case 0:
						reply(&c)
					case 1:
						go c.Soon(&soon{c, reply})
					default:
						go func() {
							reply(&c)
							c.Flush()
						}()
					}
				}
			}})
			server.RegisterService(&scriptService, &script{
				ask: func(ctx context.Context, question string) (any, error) {
					slow.Add(1)
					return repeat(ctx, question)
				},
				talk: func(s grpc.ServerStream) error { return echo(&account{}, s) },
			})
			server.Quicken("/test.Script/Ask", "quick")
			d := serve(t, server, w)
			var all sync.WaitGroup
			for range 2 {
				c := d.connect(t)
				for k := range 4 {
					all.Go(func() {
						for i := range 20 {
							want := strings.Repeat("x", i*i*(k+1)*50)
							var options []grpc.CallOption
							if i%10 == 7 {
								options = append(options, grpc.UseCompressor("gzip"))
							}
							got, err := ask(t.Context(), c, want, options...)
							if err != nil || got != want {
								t.Errorf("%d bytes for %d: %v", len(got), len(want), err)
							}
						}
						if _, err := ask(t.Context(), c, "fail"); status.Code(err) != codes.Aborted {
							t.Error(err)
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
					})
				}
			}
			all.Wait()
			if quick.Load() < 2*4*19 || slow.Load() != 2*4*2 {
				t.Errorf("%d calls were quick, %d were not", quick.Load(), slow.Load())
			}
		})
	}
}

// A quick call whose client has gone is answered by nobody's harm, and its place is free again.
func TestQuickCalls_OfClientsThatHaveGone(t *testing.T) {
	calls := make(chan Call, 10)
	server := newServer(t, Config{HTTP2: ours.Config{MaxStreams: 1}, Quick: func(c []Call) {
		for _, c := range c {
			calls <- c
		}
	}})
	server.RegisterService(&scriptService, &script{})
	server.Quicken("/test.Script/Ask", "quick")
	d := serve(t, server, ways[0])
	p := d.byHand(t)
	p.request(1, false)
	p.WriteData(1, true, framed(""))
	c := <-calls
	if c.Err() != nil {
		t.Error("its client waits")
	}
	p.WriteRSTStream(1, http2.ErrCodeCancel)
	for c.Err() == nil {
		time.Sleep(time.Millisecond)
	}
	c.Answer(mem.BufferSlice{mem.SliceBuffer("x")})
	p.request(3, false)
	p.WriteData(3, true, framed(""))
	c = <-calls
	p.Close()
	for c.Err() == nil {
		time.Sleep(time.Millisecond)
	}
	c.Fail(status.New(codes.Aborted, ""))
	c.Flush()
}
