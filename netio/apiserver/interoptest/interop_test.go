// Package interoptest has the interoperability cases of the gRPC project, as its own client makes
// them, against an apiserver.Server with its own test service. What needs a cloud's credentials,
// a load balancer or load reports is not there. It is a module of its own for the modules that it
// needs; a test of apiserver runs it.
package interoptest

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	_ "google.golang.org/grpc/encoding/gzip"
	_ "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/interop"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"

	"github.com/detcd/detcd/netio/apiserver"
	"github.com/detcd/detcd/netio/apiserver/apitest"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

func TestInterop(t *testing.T) {
	a := tlstest.NewAuthority(t, "tests")
	served := &tls.Config{Certificates: []tls.Certificate{a.Issue("server", nil).TLS()}, NextProtos: []string{"h2"}}
	for _, c := range []struct {
		name   string
		served *tls.Config
		client credentials.TransportCredentials
	}{
		{"plain", nil, insecure.NewCredentials()},
		{"tls", served, credentials.NewTLS(&tls.Config{RootCAs: a.Pool()})},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			addr := serve(t, c.served)
			open := func() *grpc.ClientConn {
				conn, err := grpc.NewClient(addr, grpc.WithTransportCredentials(c.client))
				if err != nil {
					t.Fatal(err)
				}
				return conn
			}
			conn := open()
			defer conn.Close()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			all(ctx, conn)
			all(ctx, conn, grpc.UseCompressor("gzip"))
			largeMetadata(t, ctx, conn)
			interop.DoSoakTest(ctx, interop.SoakTestConfig{
				RequestSize: 271828, ResponseSize: 314159, PerIterationMaxAcceptableLatency: 20 * time.Second,
				OverallTimeout: 30 * time.Second, ServerAddr: addr, NumWorkers: 4, Iterations: 40,
				ChannelForTest: func() (*grpc.ClientConn, func()) {
					c := open()
					return c, func() { c.Close() }
				},
			})
		})
	}
}

// serve serves the test service until the test ends.
func serve(t *testing.T, secure *tls.Config) string {
	var c apiserver.Config
	c.Limits.MaxRequestBytes = 4 << 20
	s, err := apiserver.New(c, apitest.NewSingle())
	if err != nil {
		t.Fatal(err)
	}
	testpb.RegisterTestServiceServer(s, interop.NewTestServer())
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close(t.Context()) }) // the context has ended
	s.Serve(&shaking{l, secure}, nil, true, apiserver.GRPC)
	return l.Addr().String()
}

// shaking makes the handshakes of a listener's connections.
type shaking struct {
	net.Listener
	secure *tls.Config
}

func (l *shaking) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil || l.secure == nil {
			return c, err
		}
		secured := tls.Server(c, l.secure)
		if secured.Handshake() == nil {
			return secured, nil
		}
		c.Close()
	}
}

// all are the cases that the test service supports. One that fails ends the process.
func all(ctx context.Context, conn *grpc.ClientConn, options ...grpc.CallOption) {
	c := testpb.NewTestServiceClient(conn)
	interop.DoEmptyUnaryCall(ctx, c, options...)
	interop.DoLargeUnaryCall(ctx, c, options...)
	interop.DoClientStreaming(ctx, c, options...)
	interop.DoServerStreaming(ctx, c, options...)
	interop.DoPingPong(ctx, c, options...)
	interop.DoEmptyStream(ctx, c, options...)
	interop.DoTimeoutOnSleepingServer(ctx, c, options...)
	interop.DoCancelAfterBegin(ctx, c, options...)
	interop.DoCancelAfterFirstResponse(ctx, c, options...)
	interop.DoCustomMetadata(ctx, c, options...)
	interop.DoStatusCodeAndMessage(ctx, c, options...)
	interop.DoSpecialStatusMessage(ctx, c, options...)
	interop.DoUnimplementedMethod(ctx, conn)
	interop.DoUnimplementedService(ctx, testpb.NewUnimplementedServiceClient(conn))
}

// largeMetadata sends and gets more than fits into one frame, on many calls.
func largeMetadata(t *testing.T, ctx context.Context, conn *grpc.ClientConn) {
	c := testpb.NewTestServiceClient(conn)
	for i := range 20 {
		value := strings.Repeat(fmt.Sprint(i), 100_000)
		ctx := metadata.AppendToOutgoingContext(ctx,
			"x-grpc-test-echo-initial", value, "x-grpc-test-echo-trailing-bin", value[:50_000])
		var header, trailer metadata.MD
		if _, err := c.UnaryCall(ctx, &testpb.SimpleRequest{}, grpc.Header(&header), grpc.Trailer(&trailer)); err != nil {
			t.Fatal(err)
		}
		if got := header.Get("x-grpc-test-echo-initial"); len(got) != 1 || got[0] != value {
			t.Errorf("%d values came back in the header", len(got))
		}
		if got := trailer.Get("x-grpc-test-echo-trailing-bin"); len(got) != 1 || got[0] != value[:50_000] {
			t.Errorf("%d values came back in the trailer", len(got))
		}
	}
}
