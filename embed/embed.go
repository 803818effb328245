// Package embed runs a detcd member inside a Go program, such as one that bundles its own store, or
// a test that needs etcd.
//
//	m, err := embed.Start(ctx, embed.Config{Dir: "/var/lib/program"})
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
	"google.golang.org/grpc/test/bufconn"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/netio/server"
)

// Config configures a member. It needs either Dir or Temporary. By default the member is a cluster
// of one, and is reachable only in-process.
type Config struct {
	// Dir holds the data, and is created if missing. The data directory is Dir/detcd, unless only
	// Dir itself has a member, such as a restored one or etcd's.
	Dir string
	// Temporary keeps the data in a new directory in os.TempDir, which Close deletes.
	Temporary bool
	// ClientURLs are the URLs to serve other programs on, such as http://127.0.0.1:2379. With port
	// 0 the system chooses a port: see Endpoints.
	ClientURLs []string
	// Listeners are additional client listeners. Close closes them, as does a failed Start.
	Listeners []net.Listener
	// Logger receives the server log. If nil, the log is discarded, and warnings about failing
	// backups go to the standard logger.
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
	inProcess := bufconn.Listen(connBufferBytes)
	cfg, err := m.configure(c, inProcess)
	if err != nil {
		for _, l := range c.Listeners {
			_ = l.Close()
		}
		return nil, err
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
	m.client, err = newClient(m.server.API, inProcess)
	return m, err
}

// configure returns the member's settings. It creates the temporary directory, if c asks for one.
func (m *Member) configure(c Config, inProcess net.Listener) (cfg config.Member, err error) {
	switch {
	case c.Dir != "" && c.Temporary:
		return cfg, errors.New("embed: Config has both Dir and Temporary: set only Dir to keep " +
			"the data, or only Temporary to have Close delete it")
	case c.Temporary:
		m.tempDir, err = os.MkdirTemp("", "detcd-")
		if err != nil {
			return cfg, err
		}
		c.Dir = m.tempDir
	case c.Dir == "":
		return cfg, errors.New("embed: Config.Dir is empty: set it to the directory for the " +
			"data, or set Temporary to have Close delete the data")
	}
	cfg = config.Default()
	dataDir, hidesData := disk.EmbeddedDir(c.Dir)
	cfg.DataDir = dataDir
	cfg.Logger = c.Logger
	cfg.ListenPeerURLs = nil
	cfg.ListenClientURLs = nil
	for _, text := range c.ClientURLs {
		u, err := url.Parse(text)
		if err != nil {
			return cfg, err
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
		return cfg, fmt.Errorf("embed: %[1]s and %[2]s both hold a member, as after a restore "+
			"into the first. To use the first, move %[2]s away. To use the second, set "+
			"Config.Dir to it", c.Dir, dataDir)
	}
	return cfg, nil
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

// Close stops the member. All acknowledged writes are kept, unless they are Temporary. It also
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
