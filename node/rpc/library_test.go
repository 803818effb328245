package rpc

import (
	"context"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	xhttp2 "golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// libraryServer is the gRPC library's server with the methods of the tests.
func libraryServer(t *testing.T, one func(context.Context, *wrapperspb.BytesValue) error) net.Addr {
	desc := grpc.ServiceDesc{ServiceName: "test.Test", HandlerType: (*any)(nil),
		Methods: []grpc.MethodDesc{{MethodName: "One",
			Handler: func(_ any, ctx context.Context, dec func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
				m := &wrapperspb.BytesValue{}
				if err := dec(m); err != nil {
					return nil, err
				}
				return m, one(ctx, m)
			}}},
		Streams: []grpc.StreamDesc{{StreamName: "Many", ServerStreams: true, ClientStreams: true,
			Handler: func(_ any, s grpc.ServerStream) error {
				for {
					m := &wrapperspb.BytesValue{}
					if err := s.RecvMsg(m); err == io.EOF {
						return nil
					} else if err != nil {
						return err
					}
					if err := s.SendMsg(m); err != nil {
						return err
					}
				}
			}}}}
	s := grpc.NewServer(grpc.MaxRecvMsgSize(maxMessage))
	s.RegisterService(&desc, nil)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go s.Serve(l)
	t.Cleanup(s.Stop)
	return l.Addr()
}

func echo(context.Context, *wrapperspb.BytesValue) error { return nil }

// ask sends bytes to a server, and reads the answer on stream 1.
func ask(t *testing.T, to net.Addr, c *client, wire []byte) *answer {
	socket, err := net.Dial("tcp", to.String())
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	socket.SetDeadline(time.Now().Add(time.Minute))
	if _, err := socket.Write(wire); err != nil {
		t.Fatal(err)
	}
	frames := xhttp2.NewFramer(nil, socket)
	for c.answers[1] == nil || !c.answers[1].ended {
		f, err := frames.ReadFrame()
		if err != nil {
			t.Fatal(err)
		}
		c.take(f)
	}
	return c.answers[1]
}

// What a client is told of a request that is wrong, or unusual, is what the gRPC library's server
// would tell it.
func TestAnswers_AreTheLibrarys(t *testing.T) {
	good := string([]byte{10, 2}) + "hi" // a message of wrapperspb.BytesValue
	whole := message(good)
	// head writes the usual headers. A field of more replaces the usual one of its name.
	head := func(c *client, end bool, without string, more ...string) {
		var fields []string
		for _, f := range [][2]string{{":method", "POST"}, {":scheme", "http"}, {":path", one}, {":authority", "a"},
			{"content-type", "application/grpc"}} {
			if i := slices.Index(more, f[0]); i >= 0 {
				f[1] = more[i+1]
				more = slices.Delete(slices.Clone(more), i, i+2)
			}
			if f[0] != without {
				fields = append(fields, f[0], f[1])
			}
		}
		c.headers(1, end, append(fields, more...)...)
	}
	without := func(name string, more ...string) func(*client) {
		return func(c *client) {
			head(c, false, name, more...)
			c.WriteData(1, true, whole)
		}
	}
	field := func(f ...string) func(*client) { return without("", f...) }
	body := func(path string, pieces ...[]byte) func(*client) {
		return func(c *client) {
			c.begin(1, path)
			for i, p := range pieces {
				c.WriteData(1, i == len(pieces)-1, p)
			}
		}
	}
	large := message(strings.Repeat("x", maxMessage+1))
	cases := map[string]func(*client){
		"a call":                      body(one, whole),
		"an empty message":            body(one, message("")),
		"an end of its own":           body(one, whole, nil),
		"two messages":                body(one, whole, whole),
		"two messages in one frame":   body(one, append(message(good), whole...)),
		"no message":                  body(one, nil),
		"no body":                     func(c *client) { head(c, true, "") },
		"half a prefix":               body(one, whole[:3]),
		"half a message":              body(one, whole[:7]),
		"more than a message":         body(one, append(message(good), 0, 0)),
		"a message that is too large": body(one, large[:100], large[100:]),
		"a length of 4 GiB":           body(one, []byte{0, 255, 255, 255, 255}),
		"an unknown flag":             body(one, append([]byte{2}, whole[1:]...)),
		"compressed by nothing":       body(one, append([]byte{1}, whole[1:]...)),
		"a stream":                    body(many, whole, whole, message("")),
		"a stream without messages":   body(many, nil),
		"a stream ends in a message":  body(many, whole, whole[:7]),
		"a stream with a message that is too large": body(many, whole, large),
		"an unknown method":                         field(":path", "/test.Test/Two"),
		"an unknown service":                        field(":path", "/test.Other/Two"),
		"GET":                                       field(":method", "GET"),
		"no authority":                              without(":authority"),
		"an empty authority":                        field(":authority", ""),
		"an empty host":                             without(":authority", "host", ""),
		"no scheme":                                 without(":scheme"),
		"more than trailers in te":                  field("te", "trailers, deflate"),
		"fields of HTTP/1":                          field("keep-alive", "timeout=5", "transfer-encoding", "chunked", "upgrade", "h2c"),
		"a connection field":                        field("connection", "close"),
		"a host":                                    without(":authority", "host", "a"),
		"two hosts":                                 field("host", "a", "host", "b"),
		"a subtype":                                 field("content-type", "application/grpc+proto"),
		"a content type of the web":                 field("content-type", "application/grpc-web"),
		"a content type like a page":                field("content-type", "text/html"),
		"no content type":                           without("content-type"),
		"binary metadata":                           field("a-bin", "AAEC", "b-bin", "AAE", "c-bin", "AAE="),
		"malformed binary metadata":                 field("a-bin", "A*EC"),
		"padding that is too short":                 field("a-bin", "AAE=A"),
		"a timeout without a unit":                  field("grpc-timeout", "12"),
		"a timeout without a number":                field("grpc-timeout", "S"),
		"a timeout with a sign":                     field("grpc-timeout", "-1S"),
		"a timeout that is too long":                field("grpc-timeout", "123456789S"),
		"an empty timeout":                          field("grpc-timeout", ""),
		"no time at all":                            field("grpc-timeout", "0n"),
		"much time":                                 field("grpc-timeout", "99999999H"),
	}
	to := libraryServer(t, echo)
	for name, write := range cases {
		c := newClient(t)
		write(c)
		wire := c.sent()
		want := ask(t, to, c, wire).String()
		ours := newClient(t)
		s := newServer(t, Config{})
		s.receive(wire)
		ours.read(s.Output(nil))
		if got := ours.answers[1].String(); got != want {
			t.Errorf("%s: the library says\n\t%s\nwe say\n\t%s", name, want, got)
		}
		if len(s.open) > 0 || s.Open() > 0 {
			t.Errorf("%s: %d requests are open", name, s.Open())
		}
	}
}
