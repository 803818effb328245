// Package way implements the client protocols. Each is a grpc.ClientConnInterface, so the generated
// clients can make any API call over any protocol.
//
// Concurrency: a Conn and a Login may be used by many goroutines.
package protocol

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

// Kind is a client protocol.
type Kind int

// The protocols.
const (
	Etcd      Kind = iota // clientv3, which retries some calls
	Plain                 // grpc-go with its defaults
	Odd                   // gRPC with small, static windows of odd sizes
	Gzip                  // gRPC with compression
	JSON                  // the gateway, over HTTP/1.1
	WebSocket             // the gateway, with websockets for bidirectional streams
)

func (k Kind) String() string {
	return [...]string{"etcd's client", "gRPC", "odd windows", "gzip", "JSON", "websocket"}[k]
}

// Target is a member's address, and the credentials for it.
type Target struct {
	Address string
	TLS     *tls.Config // nil for plain text
	Login   *Login      // nil without authentication
}

// Conn is a client's connection to one member.
type Conn struct {
	grpc.ClientConnInterface
	Kind    Kind
	Address string
	sockets *sockets
	close   func() error
}

// Dial returns a connection without waiting: the first call connects.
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
		c.ClientConnInterface = g
		c.close = g.close
	case Etcd:
		client, err := clientv3.New(clientv3.Config{Endpoints: []string{t.Address}, TLS: t.TLS,
			Logger: zap.NewNop(), DialOptions: options})
		if err != nil {
			return nil, err
		}
		c.ClientConnInterface = client.ActiveConnection()
		c.close = client.Close
	default:
		conn, err := grpc.NewClient("passthrough:///"+t.Address, grpcOptions(kind, t, options)...)
		if err != nil {
			return nil, err
		}
		c.ClientConnInterface = conn
		c.close = conn.Close
	}
	if t.Login != nil {
		c.ClientConnInterface = authConn{c.ClientConnInterface, t.Login}
	}
	return c, nil
}

// fastReconnect limits the backoff, so that a client does not wait minutes for a restarted member.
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

// Stall stops reading the client's sockets for d, like a paused process.
func (c *Conn) Stall(d time.Duration) { c.sockets.stall(d) }

// Close closes the sockets abruptly. It may be called more than once.
func (c *Conn) Close() {
	c.sockets.close()
	_ = c.close() // may fail, as the sockets are already closed
}

// NewClient returns a full clientv3 client for all members, which handles authentication itself.
func NewClient(addresses []string, t *tls.Config, login *Login) (*clientv3.Client, error) {
	config := clientv3.Config{Endpoints: addresses, TLS: t, Logger: zap.NewNop(),
		DialTimeout: 10 * time.Second, DialOptions: []grpc.DialOption{fastReconnect}}
	if login != nil {
		config.Username = login.User
		config.Password = login.Password
	}
	return clientv3.New(config)
}
