package apiserver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// account is what both sides of a conversation have seen. It must be the same with both servers.
type account struct {
	mu             sync.Mutex
	client, server []string
	working        int // handlers
}

// works notes that a handler begins (1) or has returned (-1).
func (a *account) works(n int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.working += n
}

// rest waits until all handlers have returned.
func (a *account) rest() {
	for {
		a.mu.Lock()
		n := a.working
		a.mu.Unlock()
		if n == 0 {
			return
		}
		time.Sleep(time.Millisecond)
	}
}

func (a *account) says(format string, args ...any) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.client = append(a.client, fmt.Sprintf(format, args...))
}

func (a *account) hears(format string, args ...any) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.server = append(a.server, fmt.Sprintf(format, args...))
}

func (a *account) String() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return "client: " + strings.Join(a.client, "\n        ") + "\nserver: " + strings.Join(a.server, "\n        ")
}

// show writes what the header of a request or an answer has, in order.
func show(md metadata.MD) string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(md)) {
		fmt.Fprintf(&b, " %s=%q", name, md[name])
	}
	return b.String()
}

// failure shows an error as gRPC knows it.
func failure(err error) string {
	if err == io.EOF {
		return "EOF"
	}
	s := status.Convert(err)
	return fmt.Sprintf("%v %q %v", s.Code(), s.Message(), s.Details())
}

// conversation is a case: what the methods do, and what the client does.
type conversation struct {
	name string
	ask  func(a *account, ctx context.Context, question string) (any, error)
	talk func(a *account, s grpc.ServerStream) error
	call func(a *account, ctx context.Context, c *grpc.ClientConn)
	// want is a part of the account, so that a conversation which fails with both servers is noticed.
	want string
}

// reply is an ask that says what it was asked.
func reply(a *account, _ context.Context, question string) (any, error) {
	a.hears("asked for %d bytes", len(question))
	return &text{Value: question + "!"}, nil
}

// once calls ask, and tells what came of it.
func once(question string, options ...grpc.CallOption) func(*account, context.Context, *grpc.ClientConn) {
	return func(a *account, ctx context.Context, c *grpc.ClientConn) {
		var header, trailer metadata.MD
		got, err := ask(ctx, c, question, append(options, grpc.Header(&header), grpc.Trailer(&trailer))...)
		if len(got) > 100 {
			got = fmt.Sprint(len(got), " bytes")
		}
		a.says("got %q %s, header%s, trailer%s", got, failure(err), show(header), show(trailer))
	}
}

// refusing is an ask that fails.
func refusing(err error) func(*account, context.Context, string) (any, error) {
	return func(a *account, _ context.Context, _ string) (any, error) { return nil, err }
}

// converse opens a stream, sends the messages, and tells all that comes.
func converse(d *grpc.StreamDesc, messages []string, options ...grpc.CallOption) func(*account, context.Context, *grpc.ClientConn) {
	return func(a *account, ctx context.Context, c *grpc.ClientConn) {
		s, err := c.NewStream(ctx, d, "/test.Script/"+d.StreamName, options...)
		if err != nil {
			a.says("no stream: %s", failure(err))
			return
		}
		go func() {
			for _, m := range messages {
				if s.SendMsg(&text{Value: m}) != nil {
					break // RecvMsg tells why
				}
			}
			s.CloseSend()
		}()
		hearOut(a, s)
	}
}

// hearOut tells all that comes on a stream.
func hearOut(a *account, s grpc.ClientStream) {
	header, _ := s.Header()
	a.says("header%s", show(header))
	for {
		var m text
		if err := s.RecvMsg(&m); err != nil {
			a.says("%s, trailer%s", failure(err), show(s.Trailer()))
			return
		}
		if len(m.Value) > 100 {
			m.Value = fmt.Sprint(len(m.Value), " bytes of ", m.Value[:1])
		}
		a.says("got %q", m.Value)
	}
}

// echo is a talk that repeats what it hears.
func echo(a *account, s grpc.ServerStream) error {
	for {
		var m text
		err := s.RecvMsg(&m)
		if err == io.EOF {
			return nil
		}
		if err != nil {
			a.hears("%s", failure(err))
			return err
		}
		if err := s.SendMsg(&m); err != nil {
			return err
		}
	}
}

var (
	odd      = string([]byte{0, 1, 2, 0x7f, 0x80, 0xff, '\n'})
	large    = strings.Repeat("x", 300_000)
	tooLarge = strings.Repeat("x", maxMessage)
)

var detailed = func() error {
	s, err := status.New(codes.FailedPrecondition, "nö: 100 %\n\x01").WithDetails(&text{Value: "reason"})
	if err != nil {
		panic(err)
	}
	return s.Err()
}()

var conversations = []conversation{
	{name: "an answer", ask: reply, call: once("a"), want: `"a!"`},
	{name: "an empty message", ask: reply, call: once(""), want: `"!"`},
	{name: "a large message", ask: reply, call: once(large), want: "300001 bytes"},
	{name: "metadata", ask: func(a *account, ctx context.Context, _ string) (any, error) {
		md, _ := metadata.FromIncomingContext(ctx)
		a.hears("metadata%s", show(md))
		method, _ := grpc.Method(ctx)
		a.hears("method %s", method)
		if err := grpc.SetHeader(ctx, metadata.Pairs("first", "1", "first", "2", "first-bin", odd)); err != nil {
			return nil, err
		}
		if err := grpc.SendHeader(ctx, metadata.Pairs("second", " blank ", "content-type", "mine", "grpc-status", "7")); err != nil {
			return nil, err
		}
		a.hears("again: %v, %v", grpc.SendHeader(ctx, nil), grpc.SetHeader(ctx, metadata.Pairs("late", "1")))
		return &text{}, grpc.SetTrailer(ctx, metadata.Pairs("last", "1", "last-bin", odd, "last-bin", "", "te", "x"))
	}, call: func(a *account, ctx context.Context, c *grpc.ClientConn) {
		ctx = metadata.AppendToOutgoingContext(ctx, "one", "1", "one", "2, 3", "Two-Bin", odd, "two-bin", "", "empty", "", "authorization", "x")
		once("")(a, ctx, c)
	}, want: `first=["1" "2"]`},
	{name: "metadata that can't be sent", ask: func(a *account, ctx context.Context, _ string) (any, error) {
		a.hears("%s", failure(grpc.SetHeader(ctx, metadata.Pairs("a", "\x01"))))
		return &text{}, nil
	}, talk: func(a *account, s grpc.ServerStream) error {
		a.hears("%s", failure(s.SetHeader(metadata.Pairs("a", "\x01"))))
		a.hears("%s", failure(s.SendHeader(metadata.MD{"a b": {"1"}})))
		a.hears("%s", failure(s.SendHeader(metadata.MD{"": {"1"}})))
		a.hears("%s", failure(s.SetHeader(nil)))
		return nil
	}, call: converse(talk, nil), want: "non-printable"},
	{name: "an error", ask: refusing(detailed), call: once(""), want: "reason"},
	{name: "an error with a header and trailers", ask: func(a *account, ctx context.Context, _ string) (any, error) {
		grpc.SetHeader(ctx, metadata.Pairs("h", "1"))
		grpc.SetTrailer(ctx, metadata.Pairs("t", "1"))
		return nil, status.Error(codes.Aborted, "")
	}, call: once(""), want: `trailer t=["1"]`},
	{name: "an error of no status", ask: refusing(errors.New("no status")), call: once(""), want: "Unknown"},
	{name: "an error around a status", ask: refusing(fmt.Errorf("around: %w", status.Error(codes.NotFound, "x"))), call: once(""), want: "NotFound"},
	{name: "an error of a context", ask: refusing(context.Canceled), call: once(""), want: "Canceled"},
	{name: "an error of a deadline", ask: refusing(fmt.Errorf("x: %w", context.DeadlineExceeded)), call: once(""), want: "DeadlineExceeded"},
	{name: "an answer that is no message", ask: func(*account, context.Context, string) (any, error) { return 7, nil }, call: once(""), want: "marshal"},
	{name: "no such method", call: func(a *account, ctx context.Context, c *grpc.ClientConn) {
		for _, path := range []string{"/test.Script/None", "/None/Ask", "/Ask", "//", "/test.Script/Ask/x"} {
			a.says("%s: %s", path, failure(c.Invoke(ctx, path, &text{}, &text{})))
		}
	}, want: "unknown method None"},
	{name: "gzip", ask: func(a *account, ctx context.Context, question string) (any, error) {
		md, _ := metadata.FromIncomingContext(ctx)
		a.hears("metadata%s", show(md))
		return reply(a, ctx, question)
	}, talk: echo, call: func(a *account, ctx context.Context, c *grpc.ClientConn) {
		zip := grpc.UseCompressor("gzip")
		once(large, zip)(a, ctx, c)
		once("", zip)(a, ctx, c)
		converse(talk, []string{"a", "", large}, zip)(a, ctx, c)
	}, want: "300001 bytes"},
	{name: "gzip and an error", ask: func(a *account, ctx context.Context, question string) (any, error) {
		grpc.SetHeader(ctx, metadata.Pairs("h", "1"))
		return nil, detailed
	}, call: once("a", grpc.UseCompressor("gzip")), want: "reason"},
	{name: "broken gzip", ask: reply, talk: echo, call: func(a *account, ctx context.Context, c *grpc.ClientConn) {
		broken := grpc.UseCompressor("broken")
		once("a", broken)(a, ctx, c)
		once("b", broken)(a, ctx, c)
		converse(talk, []string{"a", "b"}, broken)(a, ctx, c)
	}, want: "broken"},
	{name: "too large", ask: reply, talk: echo, call: func(a *account, ctx context.Context, c *grpc.ClientConn) {
		for _, options := range [][]grpc.CallOption{nil, {grpc.UseCompressor("gzip")}} {
			once(tooLarge, options...)(a, ctx, c)
			converse(talk, []string{"a", tooLarge, "b"}, options...)(a, ctx, c)
		}
	}, want: "received message larger than max"},
	{name: "an error of the stream that its handler conceals", talk: func(a *account, s grpc.ServerStream) error {
		a.hears("%s", failure(s.RecvMsg(&text{})))
		return nil
	}, call: converse(talk, []string{tooLarge}), want: "received message larger than max"},
	{name: "no message of that kind", ask: reply, talk: echo, call: func(a *account, ctx context.Context, c *grpc.ClientConn) {
		raw := grpc.ForceCodecV2(rawCodec{})
		once("\xff\xff", raw)(a, ctx, c)
		converse(talk, []string{"\xff\xff"}, raw)(a, ctx, c)
	}, want: "failed to unmarshal"},
	{name: "as many messages as the method does not want", ask: reply, talk: func(_ *account, s grpc.ServerStream) error {
		return s.RecvMsg(&text{}) // ours is not called for too many or too few
	}, call: func(a *account, ctx context.Context, c *grpc.ClientConn) {
		for _, path := range []string{"Ask", "Tell"} {
			for _, messages := range [][]string{nil, {"a"}, {"a", "b"}} {
				if path == "Ask" && len(messages) > 1 {
					continue // etcd's older library differs: see TestUnary_BeginsWithItsFirstMessage
				}
				s, err := c.NewStream(ctx, talk, "/test.Script/"+path)
				if err != nil {
					a.says("%s", failure(err))
					return
				}
				for _, m := range messages {
					s.SendMsg(&text{Value: m})
				}
				s.CloseSend()
				hearOut(a, s)
			}
		}
	}, want: "cardinality violation"},
	{name: "a stream in both directions", talk: echo, call: converse(talk, slices.Repeat([]string{"a", "", large}, 9)), want: "300000 bytes"},
	{name: "a stream to the client", talk: func(a *account, s grpc.ServerStream) error {
		var m text
		a.hears("%s, %s", failure(s.RecvMsg(&m)), failure(s.RecvMsg(&text{})))
		a.hears("%s", failure(s.SendHeader(metadata.Pairs("h-bin", odd))))
		a.hears("%s", failure(s.SendHeader(nil)))
		a.hears("%s", failure(s.SetHeader(metadata.Pairs("h", "2"))))
		for i := range 300 {
			if err := s.SendMsg(&text{Value: strings.Repeat(m.Value, i*10)}); err != nil {
				return err
			}
		}
		s.SetTrailer(metadata.Pairs("t", "1"))
		s.SetTrailer(metadata.Pairs("t", "2", "t-bin", odd))
		return status.Error(codes.DataLoss, "that was all")
	}, call: converse(tell, []string{"a"}), want: "DataLoss"},
	{name: "a stream that ends before its client does", talk: func(a *account, s grpc.ServerStream) error {
		return status.Error(codes.ResourceExhausted, "enough")
	}, call: func(a *account, ctx context.Context, c *grpc.ClientConn) {
		s, err := c.NewStream(ctx, talk, "/test.Script/Talk")
		for err == nil {
			err = s.SendMsg(&text{Value: large})
		}
		a.says("%v", err)
		hearOut(a, s)
	}, want: "enough"},
	{name: "a client that gives up", ask: wait, talk: func(a *account, s grpc.ServerStream) error {
		s.SendHeader(nil)
		err := s.RecvMsg(&text{})
		a.hears("%s, %v, %s", failure(err), s.Context().Err(), failure(s.SendMsg(&text{})))
		a.hears("%s", failure(s.SendHeader(nil)))
		return err
	}, call: func(a *account, ctx context.Context, c *grpc.ClientConn) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		s, err := c.NewStream(ctx, talk, "/test.Script/Talk")
		if err != nil {
			a.says("%s", failure(err))
			return
		}
		s.Header()
		time.AfterFunc(20*time.Millisecond, cancel)
		hearOut(a, s)
		once("")(a, ctx, c)
	}, want: "context canceled"},
	{name: "a deadline", ask: wait, call: func(a *account, ctx context.Context, c *grpc.ClientConn) {
		// Connect first: a deadline that expires during the handshake never reaches the handler.
		a.says("%v", status.Code(c.Invoke(ctx, "/test.Script/Unknown", &text{}, &text{})))
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_, err := ask(ctx, c, "")
		a.says("%v", status.Code(err)) // the words are those of whichever clock is first
	}, want: "DeadlineExceeded"},
	{name: "a content type with a codec", ask: func(a *account, ctx context.Context, question string) (any, error) {
		md, _ := metadata.FromIncomingContext(ctx)
		a.hears("%q", md["content-type"])
		return reply(a, ctx, question)
	}, call: func(a *account, ctx context.Context, c *grpc.ClientConn) {
		once("a", grpc.CallContentSubtype("proto"))(a, ctx, c)
	}, want: "application/grpc+proto"},
	{name: "whom a handler talks to", ask: func(a *account, ctx context.Context, question string) (any, error) {
		p, ok := peer.FromContext(ctx)
		a.hears("%v %v %v", ok, p.Addr.Network(), p.LocalAddr.Network())
		if secured, ok := p.AuthInfo.(credentials.TLSInfo); ok {
			a.hears("%s %v %v", secured.AuthType(), secured.SecurityLevel, secured.State.HandshakeComplete)
		} else {
			a.hears("%v", p.AuthInfo)
		}
		_, ok = ctx.Deadline()
		a.hears("deadline %v", ok)
		return &text{}, nil
	}, call: func(a *account, ctx context.Context, c *grpc.ClientConn) {
		once("")(a, context.WithoutCancel(ctx), c)
		once("")(a, ctx, c)
	}, want: "deadline false"},
}

// wait is an ask that waits until nobody wants an answer.
func wait(a *account, ctx context.Context, _ string) (any, error) {
	select {
	case <-ctx.Done():
	case <-time.After(10 * time.Second):
	}
	a.hears("over: %v", ctx.Err() != nil)
	return nil, ctx.Err()
}

func TestConversations_AreTheSameWithTheLibrarysServer(t *testing.T) {
	suite.Long(t, suite.RealTime)
	for _, w := range ways {
		t.Run(w.name, func(t *testing.T) {
			t.Parallel()
			for i := range conversations {
				c := &conversations[i]
				t.Run(c.name, func(t *testing.T) {
					want, got := c.hold(t, w, makers[0].make(t)), c.hold(t, w, makers[1].make(t))
					if got != want {
						t.Errorf("with the library's server\n%s\nand with ours\n%s", want, got)
					}
					if !strings.Contains(want, c.want) {
						t.Errorf("nothing of %q in\n%s", c.want, want)
					}
				})
			}
		})
	}
}

// hold has the conversation with a server, and returns the account when both sides have ended.
func (c *conversation) hold(t *testing.T, w way, s server) string {
	a := &account{}
	s.RegisterService(&scriptService, &script{
		ask: func(ctx context.Context, question string) (any, error) {
			a.works(1)
			defer a.works(-1)
			return c.ask(a, ctx, question)
		},
		talk: func(s grpc.ServerStream) error {
			a.works(1)
			defer a.works(-1)
			return c.talk(a, s)
		},
	})
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	sizes := &sizes{account: a}
	conn := serving(t, s, w).connect(t, grpc.WithStatsHandler(sizes))
	c.call(a, ctx, conn)
	a.rest()
	return a.String()
}

// sizes notes answers that come compressed.
type sizes struct {
	account  *account
	encoding atomic.Pointer[string]
}

func (*sizes) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context   { return ctx }
func (*sizes) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (*sizes) HandleConn(context.Context, stats.ConnStats)                       {}
func (s *sizes) HandleRPC(_ context.Context, e stats.RPCStats) {
	switch e := e.(type) {
	case *stats.InHeader:
		s.encoding.Store(&e.Compression) // this event races with the client's Header
	case *stats.InPayload:
		if name := s.encoding.Swap(nil); name != nil && *name != "" {
			s.account.says("compressed by %s", *name)
		}
		if e.CompressedLength != e.Length {
			s.account.says("%d bytes in %d", e.Length, e.CompressedLength)
		}
	}
}

// rawCodec sends a text as if it were an encoded message.
type rawCodec struct{}

func (rawCodec) Name() string { return "proto" }
func (rawCodec) Marshal(m any) (mem.BufferSlice, error) {
	return mem.BufferSlice{mem.SliceBuffer(m.(*text).Value)}, nil
}
func (rawCodec) Unmarshal(b mem.BufferSlice, m any) error {
	m.(*text).Value = string(b.Materialize())
	return nil
}

// broken is a compression whose messages nobody can read.
type broken struct{}

func init() { encoding.RegisterCompressor(broken{}) }

func (broken) Name() string { return "broken" }
func (broken) Compress(w io.Writer) (io.WriteCloser, error) {
	return struct {
		io.Writer
		io.Closer
	}{w, io.NopCloser(nil)}, nil
}
func (broken) Decompress(r io.Reader) (io.Reader, error) {
	first := make([]byte, 3)
	if _, err := io.ReadFull(r, first); err != nil || first[2] == 'a' {
		return nil, errors.New("broken at once")
	}
	return io.MultiReader(r, iotest.ErrReader(errors.New("broken later"))), nil
}

func TestTLS_ResumedSessionsAreKnown(t *testing.T) {
	for _, m := range makers {
		s := m.make(t)
		s.RegisterService(&scriptService, &script{ask: func(ctx context.Context, _ string) (any, error) {
			p, _ := peer.FromContext(ctx)
			return &text{Value: fmt.Sprint(p.AuthInfo.(credentials.TLSInfo).State.DidResume)}, nil
		}})
		d := serving(t, s, ways[1])
		var got []string
		for range 3 {
			c := d.connect(t)
			resumed, err := ask(t.Context(), c, "")
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, resumed)
			c.Close()
		}
		if !slices.Equal(got, []string{"false", "true", "true"}) {
			t.Errorf("%s: resumed %v", m.name, got)
		}
	}
}
