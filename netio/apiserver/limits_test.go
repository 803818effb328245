package apiserver

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/testutil/suite"
	ours "github.com/detcd/detcd/node/api/http2"
)

// listens serves the script on a connection of that kind.
func listens(t testing.TB, w way, c connConfig, s *script) (*ourServer, dialer) {
	server := newServer(t, c)
	server.RegisterService(&scriptService, s)
	if s.plain != nil {
		server.plain = s.plain
	}
	return server, serving(t, server, w)
}

// repeat is an ask that repeats the question.
func repeat(_ context.Context, question string) (any, error) { return &text{Value: question}, nil }

func TestWindow_AnAnswerComesAsTheClientTakesIt(t *testing.T) {
	for _, w := range ways {
		t.Run(w.name, func(t *testing.T) {
			t.Parallel()
			_, d := listens(t, w, connConfig{}, &script{ask: repeat, plain: func(w http.ResponseWriter, r *http.Request) {
				io.WriteString(w, "hello")
			}})
			for first := range uint32(2) {
				p := d.byHand(t, http2.Setting{ID: http2.SettingInitialWindowSize, Val: first})
				p.request(1, false)
				p.WriteData(1, true, framed("0123456789"))
				p.request(3, true, "content-type", "text/plain", ":method", "GET")
				answers := map[uint32]*bytes.Buffer{1: {}, 3: {}}
				if first == 0 {
					p.WriteWindowUpdate(1, 1)
					p.WriteWindowUpdate(3, 1)
				}
				for open := 2; open > 0; {
					f, err := p.ReadFrame()
					if err != nil {
						t.Fatal(err)
					}
					data, ok := f.(*http2.DataFrame)
					if ok && len(data.Data()) > 1 {
						t.Fatalf("%d bytes came, the window has one", len(data.Data()))
					}
					if ok && len(data.Data()) > 0 {
						answers[data.StreamID].Write(data.Data())
						p.WriteWindowUpdate(data.StreamID, 1)
					}
					if h := f.Header(); h.StreamID != 0 && h.Type != http2.FrameRSTStream && h.Flags.Has(http2.FlagDataEndStream) {
						open--
					}
				}
				if !bytes.Equal(answers[1].Bytes(), framed("0123456789")) || answers[3].String() != "hello" {
					t.Errorf("got %q and %q", answers[1], answers[3])
				}
			}
		})
	}
}

// A client that sends more than a handler reads is made to wait, however large its messages are.
func TestSlowHandlers_CostLittleMemory(t *testing.T) {
	suite.Long(t, suite.RealTime)
	const window = 1 << 16
	release, begun := make(chan struct{}), make(chan *serverStream, 1)
	heard := make(chan int, 1)
	_, d := listens(t, ways[0], connConfig{HTTP2: ours.Config{StreamWindow: window}}, &script{talk: func(s grpc.ServerStream) error {
		begun <- s.(*serverStream)
		<-release
		n := 0
		for s.RecvMsg(&text{}) == nil {
			n++
		}
		heard <- n
		return nil
	}})
	s, err := d.connect(t).NewStream(t.Context(), talk, "/test.Script/Talk")
	if err != nil {
		t.Fatal(err)
	}
	m := &text{Value: strings.Repeat("x", 1<<15)}
	sent := make(chan int)
	go func() {
		n := 0
		for ; n < 2000 && s.SendMsg(m) == nil; n++ {
		}
		s.CloseSend()
		sent <- n
	}()
	call := <-begun
	time.Sleep(300 * time.Millisecond)
	call.conn.mu.Lock()
	if _, bytes, _ := call.conn.front.Windows(); bytes == 0 || bytes > window+len(m.Value) {
		t.Errorf("%d bytes wait for a handler", bytes)
	}
	call.conn.mu.Unlock()
	close(release)
	if got, want := <-heard, <-sent; got != want || got != 2000 {
		t.Errorf("%d messages of %d came", got, want)
	}
}

// Whatever nobody has read of a request must not take room from later ones.
func TestUnreadRequests_GiveTheirWindowBack(t *testing.T) {
	_, d := listens(t, ways[0], connConfig{HTTP2: ours.Config{StreamWindow: 1 << 16, ConnWindow: 1 << 17}}, &script{
		plain: func(w http.ResponseWriter, r *http.Request) { r.Body.Read(make([]byte, 1)) },
		talk: func(s grpc.ServerStream) error {
			s.RecvMsg(&text{})
			return status.Error(codes.Aborted, "")
		},
	})
	client := clientOf(t)
	client.Transport.(*http.Transport).DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) { return d.dial(ctx) }
	conn := d.connect(t)
	for range 50 {
		ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
		r, _ := http.NewRequestWithContext(ctx, "POST", "http://x", strings.NewReader(large))
		resp, err := client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		s, err := conn.NewStream(ctx, talk, "/test.Script/Talk")
		if err != nil {
			t.Fatal(err)
		}
		for err == nil {
			err = s.SendMsg(&text{Value: large[:50_000]})
		}
		if err := s.RecvMsg(&text{}); status.Code(err) != codes.Aborted {
			t.Fatal(err)
		}
		cancel()
	}
}

func TestMaxStreams_ASlotIsFreeOnceItsCallIsCancelled(t *testing.T) {
	working, release := make(chan context.Context, 10), make(chan struct{})
	_, d := listens(t, ways[0], connConfig{HTTP2: ours.Config{MaxStreams: 2}}, &script{ask: func(ctx context.Context, question string) (any, error) {
		if question == "wait" {
			working <- ctx
			<-ctx.Done()
			<-release
		}
		return &text{}, nil
	}})
	p := d.byHand(t)
	for id := uint32(1); id <= 3; id += 2 {
		p.request(id, false)
		p.WriteData(id, true, framed("wait"))
		ctx := <-working
		p.WriteRSTStream(id, http2.ErrCodeCancel)
		select {
		case <-ctx.Done():
		case <-time.After(suite.Timeout()):
			t.Fatal("the handler of a call that was cancelled goes on")
		}
	}
	defer close(release)
	p.request(5, false)
	p.WriteData(5, true, framed(""))
	if got := p.ended(5); !strings.Contains(got, "grpc-status=0") {
		t.Error(got)
	}
}

// A client that is there answers pings, and one that is gone takes its connection and its requests along.
func TestPings_FindClientsThatAreGone(t *testing.T) {
	suite.Long(t, suite.RealTime)
	for _, w := range ways {
		t.Run(w.name, func(t *testing.T) {
			t.Parallel()
			gone := make(chan error, 100)
			server, d := listens(t, w, connConfig{HTTP2: ours.Config{PingAfter: 100 * time.Millisecond, PingTimeout: 2 * time.Second}}, &script{
				ask: repeat,
				talk: func(s grpc.ServerStream) error {
					for s.SendMsg(&text{Value: large}) == nil {
					}
					gone <- s.Context().Err()
					return nil
				},
			})
			c := d.connect(t)
			if _, err := ask(t.Context(), c, ""); err != nil {
				t.Fatal(err)
			}
			// One without a window, one that has it and does not read.
			for _, window := range []uint32{0, 1 << 30} {
				p := d.byHand(t, http2.Setting{ID: http2.SettingInitialWindowSize, Val: window})
				p.WriteWindowUpdate(0, 1<<30)
				p.request(1, true, ":path", "/test.Script/Talk")
			}
			for range 2 {
				select {
				case <-gone:
				case <-time.After(15 * time.Second): // before the default PingTimeout ends it
					t.Fatal("a stream to a client that is gone goes on")
				}
			}
			server.mu.Lock()
			for deadline := time.Now().Add(suite.Timeout()); len(server.conns) != 1; {
				if time.Now().After(deadline) {
					t.Fatalf("%d connections are left, want 1", len(server.conns))
				}
				server.mu.Unlock()
				time.Sleep(10 * time.Millisecond)
				server.mu.Lock()
			}
			server.mu.Unlock()
			if _, err := ask(t.Context(), c, "", grpc.WaitForReady(false)); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestPings_TooManyEndTheConnectionAsWithTheLibrary(t *testing.T) {
	var told [2]string
	for i, m := range makers {
		s := m.make(t)
		if i == 1 {
			s = newServer(t, connConfig{HTTP2: ours.Config{MinPingInterval: 5 * time.Minute}}) // the library's default
		}
		p := serving(t, s, ways[0]).byHand(t)
		for range 5 {
			p.WritePing(false, [8]byte{})
		}
		told[i] = p.ended(1)
	}
	if told[0] != told[1] || !strings.Contains(told[0], "too_many_pings") {
		t.Errorf("the library: %s\nours: %s", told[0], told[1])
	}
}

// With TLS, etcd has no rule for pings.
func TestPings_WithTLSMayComeAtAnyTime(t *testing.T) {
	_, d := listens(t, ways[1], connConfig{HTTP2: ours.Config{MinPingInterval: 5 * time.Minute}}, &script{ask: repeat})
	p := d.byHand(t)
	for range 10 {
		p.WritePing(false, [8]byte{})
	}
	p.request(1, false)
	p.WriteData(1, true, framed(""))
	if got := p.ended(1); !strings.Contains(got, "grpc-status=0") {
		t.Error(got)
	}
}
