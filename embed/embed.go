// Package embed runs a member of detcd within a Go program: a program that brings its own store with it, or the tests of one that needs etcd.
//
//	m, err := embed.Start(ctx, embed.Config{})
//	...
//	defer m.Close()
//	m.Client().Put(ctx, "greeting", "hello")
//
// Client returns etcd's own client. It talks to the member without a network.
package embed

import (
	"context"
	"errors"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/detcd/detcd/netio/server"
)

// Config says what member to run. The zero Config is one that is its whole cluster, that nobody outside of the program reaches, and whose data goes when it is closed.
type Config struct {
	// Dir holds the data. It is made if it is not there. Empty: a new directory, in memory where the system has a place for that, which Close removes.
	Dir string
	// ClientURLs are where other programs reach the member, such as http://127.0.0.1:2379. With port 0 the system chooses one: see Endpoints.
	ClientURLs []string
	// Listeners are the caller's own listeners, which the member serves, too, and closes.
	Listeners []net.Listener
	// Logger takes the member's log; nil: nobody does.
	Logger *zap.Logger
	// Adjust, unless nil, may change all that a member can be told, as the last one: members of a
	// larger cluster, TLS, quotas, backups, a cluster to follow. server.Config is config.Member, which
	// says what there is.
	Adjust func(*server.Config)
}

// Member is a member that runs.
type Member struct {
	server  *server.Server
	client  *clientv3.Client
	tempDir string // a directory that goes with the member
}

const (
	// connBufferBytes is how many bytes of a connection within the process wait to be read, in either direction.
	connBufferBytes = 256 << 10
	// stopTimeout bounds Close.
	stopTimeout = 5 * time.Second
)

// Start runs a member, and returns when it serves clients. It gives up when ctx ends before.
func Start(ctx context.Context, c Config) (_ *Member, err error) {
	m := &Member{}
	defer func() {
		if err != nil {
			err = errors.Join(err, m.Close())
		}
	}()
	if c.Dir == "" {
		if c.Dir, err = makeTempDir(); err != nil {
			return nil, err
		}
		m.tempDir = c.Dir
	}
	inProcess := bufconn.Listen(connBufferBytes)
	cfg := server.DefaultConfig()
	cfg.DataDir = filepath.Join(c.Dir, "detcd")
	cfg.Logger = c.Logger
	cfg.ListenPeerURLs, cfg.ListenClientURLs = nil, nil
	for _, text := range c.ClientURLs {
		u, err := url.Parse(text)
		if err != nil {
			return nil, err
		}
		cfg.ListenClientURLs = append(cfg.ListenClientURLs, *u)
	}
	if len(c.ClientURLs) > 0 {
		cfg.AdvertiseClientURLs = cfg.ListenClientURLs
	}
	cfg.ClientListeners = append([]net.Listener{inProcess}, c.Listeners...)
	if c.Adjust != nil {
		c.Adjust(&cfg)
	}
	if m.server, err = server.StartWithin(ctx, cfg); err != nil {
		return nil, err
	}
	select {
	case <-m.server.Ready():
	case err := <-m.server.Failed():
		return nil, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	m.client, err = clientv3.New(clientv3.Config{
		Endpoints: []string{"http://embedded"},
		DialOptions: []grpc.DialOption{
			grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return inProcess.DialContext(ctx) }),
		},
	})
	return m, err
}

// memoryDir is where Linux keeps files in memory.
const memoryDir = "/dev/shm"

// makeTempDir makes a directory for data that nobody keeps.
func makeTempDir() (string, error) {
	if dir, err := os.MkdirTemp(memoryDir, "detcd-"); err == nil {
		return dir, nil
	}
	return os.MkdirTemp("", "detcd-")
}

// Client is a client of the member, for all of the API. Close closes it.
func (m *Member) Client() *clientv3.Client { return m.client }

// Endpoints are the addresses, host:port, at which other programs reach the member.
func (m *Member) Endpoints() (endpoints []string) {
	for _, a := range m.server.ClientAddrs() {
		if a.Network() != "bufconn" {
			endpoints = append(endpoints, a.String())
		}
	}
	return endpoints
}

// Failed delivers an error when the member can't go on, such as when its disk fails. It serves nobody then.
func (m *Member) Failed() <-chan error { return m.server.Failed() }

// Close stops the member. Nothing that was acknowledged is lost, but for a member without a directory of its own, whose data goes.
func (m *Member) Close() error {
	var errs []error
	if m.client != nil {
		errs = append(errs, m.client.Close())
	}
	if m.server != nil {
		ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
		defer cancel()
		errs = append(errs, m.server.Close(ctx))
	}
	if m.tempDir != "" {
		errs = append(errs, os.RemoveAll(m.tempDir))
	}
	return errors.Join(errs...)
}
