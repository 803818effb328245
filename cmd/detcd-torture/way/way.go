// Package way has the ways in which clients reach a member. Each is a grpc.ClientConnInterface, so
// any call of the API can go by any way, through the generated clients.
//
// Concurrency: a Conn and a Login may be used by many goroutines.
package way

import (
	"context"
	"crypto/tls"
	"math"
	"net"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding/gzip"
)

// Kind is a way.
type Kind int

// The ways.
const (
	Etcd      Kind = iota // etcd's Go client, which tries some calls again
	Plain                 // the gRPC library as it comes
	Odd                   // gRPC with small windows of odd sizes that never grow
	Gzip                  // gRPC with compression
	JSON                  // the gateway, over HTTP/1.1
	WebSocket             // the gateway, with websockets for streams in both directions
)

func (k Kind) String() string {
	return [...]string{"etcd's client", "gRPC", "odd windows", "gzip", "JSON", "websocket"}[k]
}

// Target is a member, and who comes to it.
type Target struct {
	Address string
	TLS     *tls.Config // nil: none
	Login   *Login      // nil: nobody
}

// Conn is a client's connection to one member.
type Conn struct {
	grpc.ClientConnInterface
	Kind    Kind
	Address string
	sockets *sockets
	close   func() error
}

// Dial does not wait: the first call connects.
func Dial(kind Kind, t Target) (*Conn, error) {
	c := &Conn{Kind: kind, Address: t.Address, sockets: newSockets()}
	options := []grpc.DialOption{
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			return c.sockets.dial(ctx, "tcp", address)
		}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)),
		fastReconnect,
	}
	switch kind {
	case JSON, WebSocket:
		g := newGateway(t, c.sockets, kind == WebSocket)
		c.ClientConnInterface, c.close = g, g.close
	case Etcd:
		client, err := clientv3.New(clientv3.Config{Endpoints: []string{t.Address}, TLS: t.TLS,
			Logger: zap.NewNop(), DialOptions: options})
		if err != nil {
			return nil, err
		}
		c.ClientConnInterface, c.close = client.ActiveConnection(), client.Close
	default:
		conn, err := grpc.NewClient("passthrough:///"+t.Address, grpcOptions(kind, t, options)...)
		if err != nil {
			return nil, err
		}
		c.ClientConnInterface, c.close = conn, conn.Close
	}
	if t.Login != nil {
		c.ClientConnInterface = authConn{c.ClientConnInterface, t.Login}
	}
	return c, nil
}

// fastReconnect keeps a client from waiting minutes for a member that is back.
var fastReconnect = grpc.WithConnectParams(grpc.ConnectParams{
	Backoff: backoff.Config{
		BaseDelay:  100 * time.Millisecond,
		MaxDelay:   time.Second,
		Multiplier: 2,
	},
	MinConnectTimeout: 20 * time.Second,
})

func grpcOptions(kind Kind, t Target, options []grpc.DialOption) []grpc.DialOption {
	creds := insecure.NewCredentials()
	if t.TLS != nil {
		creds = credentials.NewTLS(t.TLS)
	}
	switch kind {
	case Odd:
		options = append(options, grpc.WithStaticStreamWindowSize(65537),
			grpc.WithStaticConnWindowSize(99991), grpc.WithWriteBufferSize(1021))
	case Gzip:
		options = append(options, grpc.WithDefaultCallOptions(grpc.UseCompressor(gzip.Name)))
	}
	return append(options, grpc.WithTransportCredentials(creds))
}

// Stall has the client read nothing from its sockets for a while, as a stopped process does.
func (c *Conn) Stall(d time.Duration) { c.sockets.stall(d) }

// Close hangs up, without a word to the member. It may be called again.
func (c *Conn) Close() {
	c.sockets.close()
	_ = c.close() // it complains of the sockets
}

// NewClient returns etcd's client with all its layers, for all members. It logs in by itself.
func NewClient(addresses []string, t *tls.Config, login *Login) (*clientv3.Client, error) {
	config := clientv3.Config{Endpoints: addresses, TLS: t, Logger: zap.NewNop(),
		DialTimeout: 10 * time.Second, DialOptions: []grpc.DialOption{fastReconnect}}
	if login != nil {
		config.Username, config.Password = login.User, login.Password
	}
	return clientv3.New(config)
}
