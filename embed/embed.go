// Package embed runs a detcd member inside a Go program, such as one that bundles its own store, or
// a test that needs etcd.
//
//	m, err := embed.Start(ctx, embed.Config{})
//	...
//	defer m.Close()
//	m.Client().Put(ctx, "greeting", "hello")
//
// Client returns etcd's own client, connected to the member in-process.
package embed

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/netio/server"
)

// Config configures a member. The zero Config is a single-member cluster that is reachable only
// in-process, and whose data Close deletes.
type Config struct {
	// Dir holds the data, and is created if missing. The data directory is Dir/detcd, unless only
	// Dir itself has a member, such as a restored one or etcd's. If empty, a temporary directory is
	// used, in memory if possible, and Close removes it.
	Dir string
	// ClientURLs are the URLs to serve other programs on, such as http://127.0.0.1:2379. With port
	// 0 the system chooses a port: see Endpoints.
	ClientURLs []string
	// Listeners are additional client listeners. The member serves and closes them.
	Listeners []net.Listener
	// Logger receives the server log. If nil, the log is discarded, and warnings about ignored data
	// and failing backups go to the standard logger.
	Logger *zap.Logger
	// Adjust, unless nil, is called last, and may change any setting: cluster members, TLS, quotas,
	// backups, or a cluster to follow. config.Member documents the settings.
	Adjust func(*config.Member)
}

// Member is a running member.
type Member struct {
	server      *server.Server
	client      *clientv3.Client
	tempDir     string // removed by Close
	stopTimeout time.Duration
	// stopWatch ends watchBackup, if that runs. It is a pointer, so that Member stays comparable.
	stopWatch *context.CancelFunc
	watching  sync.WaitGroup
}

const (
	// connBufferBytes is the buffer size of an in-process connection, in each direction.
	connBufferBytes = 256 << 10
	// minStopTimeout bounds Close, unless the settings need longer.
	minStopTimeout = 5 * time.Second
)

// Start starts a member, and returns once it serves clients or ctx is canceled.
func Start(ctx context.Context, c Config) (_ *Member, err error) {
	m := &Member{}
	defer func() {
		if err != nil {
			err = errors.Join(err, m.Close())
		}
	}()
	if c.Dir == "" {
		c.Dir, err = makeTempDir()
		if err != nil {
			return nil, err
		}
		m.tempDir = c.Dir
	}
	inProcess := bufconn.Listen(connBufferBytes)
	cfg := config.Default()
	dataDir, hidesData := disk.EmbeddedDir(c.Dir)
	cfg.DataDir = dataDir
	cfg.Logger = c.Logger
	cfg.ListenPeerURLs = nil
	cfg.ListenClientURLs = nil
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
	if hidesData && cfg.DataDir == dataDir {
		warn(cfg.Logger, fmt.Sprintf("ignoring the member in %[1]s, as %[2]s has one too. To use "+
			"it, stop this member and move %[2]s away", c.Dir, dataDir))
	}
	silent := cfg.Logger == nil
	if silent && cfg.BackupTo != "" {
		cfg.Logger = zap.New(lastUploadWarning{zapcore.NewNopCore()})
	}
	m.stopTimeout = max(minStopTimeout, server.StopTimeout(&cfg))
	m.server, err = server.StartWithin(ctx, cfg, server.Options{})
	if err != nil {
		return nil, err
	}
	select {
	case <-m.server.Ready():
	case err := <-m.server.Failed():
		return nil, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if cfg.BackupTo != "" && silent { // the server log reports failing backups
		watchCtx, cancel := context.WithCancel(context.Background())
		m.stopWatch = &cancel
		m.watching.Go(func() { m.watchBackup(watchCtx) })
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

// memoryDir is Linux's in-memory file system.
const memoryDir = "/dev/shm"

// makeTempDir creates a temporary data directory, in memory if possible.
func makeTempDir() (string, error) {
	if dir, err := os.MkdirTemp(memoryDir, "detcd-"); err == nil {
		return dir, nil
	}
	return os.MkdirTemp("", "detcd-")
}

// Client returns an in-process client for the whole API. Member.Close closes it.
func (m *Member) Client() *clientv3.Client { return m.client }

// Endpoints returns the host:port addresses at which other programs reach the member.
func (m *Member) Endpoints() (endpoints []string) {
	for _, a := range m.server.ClientAddrs() {
		if a.Network() != "bufconn" {
			endpoints = append(endpoints, a.String())
		}
	}
	return endpoints
}

// Failed delivers an error if the member fails, for example on a disk error. It then stops serving.
// A client's watches retry, as for any member that is down.
func (m *Member) Failed() <-chan error { return m.server.Failed() }

// Close stops the member. All acknowledged writes are kept, unless Config.Dir was empty. It also
// returns an error if the backup bucket rejects the member, but not if it is only unavailable.
func (m *Member) Close() error {
	var errs []error
	if m.client != nil {
		errs = append(errs, m.client.Close())
	}
	if m.server != nil {
		ctx, cancel := context.WithTimeout(context.Background(), m.stopTimeout)
		defer cancel()
		errs = append(errs, m.server.Close(ctx), m.unusableBackup())
	}
	if m.stopWatch != nil {
		(*m.stopWatch)()
		m.watching.Wait()
	}
	if m.tempDir != "" {
		errs = append(errs, os.RemoveAll(m.tempDir))
	}
	return errors.Join(errs...)
}
