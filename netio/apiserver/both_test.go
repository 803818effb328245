package apiserver

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding"
	_ "google.golang.org/grpc/encoding/gzip"
	_ "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/netio/listen"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

// maxMessage is what the servers of these tests take at most.
const maxMessage = 1 << 20

// script is a service whose methods do what a test says.
type script struct {
	ask  func(ctx context.Context, question string) (any, error)
	talk func(s grpc.ServerStream) error
	// plain serves requests that are no gRPC, by our server alone.
	plain http.HandlerFunc
}

type text = wrapperspb.StringValue

func askHandler(service any, ctx context.Context, read func(any) error, around grpc.UnaryServerInterceptor) (any, error) {
	in := new(text)
	if err := read(in); err != nil {
		return nil, err
	}
	ask := func(ctx context.Context, in any) (any, error) { return service.(*script).ask(ctx, in.(*text).Value) }
	if around == nil {
		return ask(ctx, in)
	}
	return around(ctx, in, &grpc.UnaryServerInfo{Server: service, FullMethod: "/test.Script/Ask"}, ask)
}

func talkHandler(service any, s grpc.ServerStream) error { return service.(*script).talk(s) }

var scriptService = grpc.ServiceDesc{
	ServiceName: "test.Script",
	HandlerType: (*any)(nil),
	Methods:     []grpc.MethodDesc{{MethodName: "Ask", Handler: askHandler}},
	Streams: []grpc.StreamDesc{
		{StreamName: "Talk", ClientStreams: true, ServerStreams: true, Handler: talkHandler},
		{StreamName: "Tell", ServerStreams: true, Handler: talkHandler},
		{StreamName: "Hear", ClientStreams: true, Handler: talkHandler},
	},
	Metadata: "script.proto",
}

var (
	talk = &grpc.StreamDesc{StreamName: "Talk", ClientStreams: true, ServerStreams: true}
	tell = &grpc.StreamDesc{StreamName: "Tell", ServerStreams: true}
)

// server is what both servers can do.
type server interface {
	grpc.ServiceRegistrar
	Serve(net.Listener) error
	GetServiceInfo() map[string]grpc.ServiceInfo
}

// makers make the server of this package and the gRPC library's, with the same limits. They end
// with the test.
var makers = []struct {
	name string
	make func(testing.TB) server
}{
	{"library", func(t testing.TB) server {
		s := grpc.NewServer(grpc.Creds(handshaken{}), grpc.MaxRecvMsgSize(maxMessage),
			grpc.ForceServerCodecV2(encoding.GetCodecV2("proto")))
		t.Cleanup(s.Stop)
		return s
	}},
	{"ours", func(t testing.TB) server { return newServer(t, connConfig{}) }},
}

// ourServer serves what was registered, and plain.
type ourServer struct {
	*connServer
	plain http.Handler
}

func (s *ourServer) Serve(l net.Listener) error {
	return s.connServer.Serve(l, listenerScope{GRPC: true, Plain: s.plain})
}

func newServer(t testing.TB, c connConfig) *ourServer {
	if c.MaxMessage == 0 {
		c.MaxMessage = maxMessage
	}
	if c.Codec == nil {
		c.Codec = encoding.GetCodecV2("proto")
	}
	s := newConnServer(c)
	t.Cleanup(s.Close)
	return &ourServer{connServer: s}
}

// handshaken tells the library what a handshake has found that the listener has made.
type handshaken struct {
	credentials.TransportCredentials
}

func (handshaken) ServerHandshake(c net.Conn) (net.Conn, credentials.AuthInfo, error) {
	secured := listen.TLS(c)
	if secured == nil {
		return c, nil, nil
	}
	return c, credentials.TLSInfo{State: secured.ConnectionState(),
		CommonAuthInfo: credentials.CommonAuthInfo{SecurityLevel: credentials.PrivacyAndIntegrity}}, nil
}

func (handshaken) Info() credentials.ProtocolInfo            { return credentials.ProtocolInfo{} }
func (h handshaken) Clone() credentials.TransportCredentials { return h }

// way is a kind of connection.
type way struct {
	name string
	// open returns a listener whose connections have their handshakes behind them, and how to reach it.
	open func(testing.TB) (net.Listener, dialer)
}

type dialer struct {
	dial func(context.Context) (net.Conn, error)
	// secure is what the client needs for TLS; nil: there is none.
	secure *tls.Config
}

var ways = []way{{"tcp", openTCP}, {"tls", openTLS}, {"unix", openUnix}, {"pipe", openPipe}}

func openTCP(t testing.TB) (net.Listener, dialer) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return l, dialerTo(l)
}

func openUnix(t testing.TB) (net.Listener, dialer) {
	l, err := net.Listen("unix", filepath.Join(processtest.SocketDir(t), "s"))
	if err != nil {
		t.Fatal(err)
	}
	return l, dialerTo(l)
}

func dialerTo(l net.Listener) dialer {
	return dialer{dial: func(ctx context.Context) (net.Conn, error) {
		var d net.Dialer
		return d.DialContext(ctx, l.Addr().Network(), l.Addr().String())
	}}
}

func openPipe(testing.TB) (net.Listener, dialer) {
	l := bufconn.Listen(128 << 10)
	return l, dialer{dial: l.DialContext}
}

func openTLS(t testing.TB) (net.Listener, dialer) {
	a := tlstest.NewAuthority(t, "tests")
	l, d := openTCP(t)
	d.secure = &tls.Config{RootCAs: a.Pool(), ServerName: "127.0.0.1", NextProtos: []string{"h2"},
		ClientSessionCache: tls.NewLRUClientSessionCache(0)}
	return shaking{l, &tls.Config{Certificates: []tls.Certificate{a.Issue("server", nil).TLS()}, NextProtos: []string{"h2"}}}, d
}

// shaking makes the handshakes of a listener's connections.
type shaking struct {
	net.Listener
	config *tls.Config
}

func (l shaking) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		secured := tls.Server(c, l.config)
		c.SetDeadline(time.Now().Add(10 * time.Second))
		if secured.Handshake() == nil {
			c.SetDeadline(time.Time{})
			return secured, nil
		}
		c.Close()
	}
}

// secured dials, and makes the handshake.
func (d dialer) secured(ctx context.Context) (net.Conn, error) {
	c, err := d.dial(ctx)
	if err != nil || d.secure == nil {
		return c, err
	}
	return tls.Client(c, d.secure), nil
}

// serving has s serve until the test ends, and returns how to reach it.
func serving(t testing.TB, s server, w way) dialer {
	t.Helper()
	l, d := w.open(t)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		s.Serve(l)
	}()
	t.Cleanup(func() {
		l.Close()
		<-ended
	})
	return d
}

// connect returns a connection of the gRPC library's client.
func (d dialer) connect(t testing.TB, options ...grpc.DialOption) *grpc.ClientConn {
	t.Helper()
	secure := insecure.NewCredentials()
	if d.secure != nil {
		secure = credentials.NewTLS(d.secure)
	}
	c, err := grpc.NewClient("passthrough:///127.0.0.1", append([]grpc.DialOption{
		grpc.WithTransportCredentials(secure),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return d.dial(ctx) }),
	}, options...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// ask makes a unary call.
func ask(ctx context.Context, c *grpc.ClientConn, question string, options ...grpc.CallOption) (string, error) {
	out := new(text)
	err := c.Invoke(ctx, "/test.Script/Ask", &text{Value: question}, out, options...)
	return out.Value, err
}
