package server

import (
	"cmp"
	"context"
	"errors"
	"net"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/apiserver"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/listen"
	"github.com/detcd/detcd/node/core"
)

// Server is a running member. If a snapshot that it has received does not fit in memory beside its
// old state, it reopens its data. Clients then see a restart, during which the sockets stay open.
type Server struct {
	config      config.Member
	options     Options
	sockets     *listen.Pool
	clientAddrs []net.Addr
	// current is nil during a reopen, so that the old state is freed, and after a failed one.
	current atomic.Pointer[instance]

	ready          chan struct{}
	markReady      func()
	failed         chan error
	stopSupervisor context.CancelFunc
	supervisor     sync.WaitGroup
	closeOnce      sync.Once
	closeErr       error
}

// Start starts a member. When it returns, the sockets are open and the member runs. Clients are
// served only once it is Ready, which takes a quorum. A member that joins a running cluster first
// waits for a peer to respond.
func Start(c config.Member) (*Server, error) {
	return StartWithin(context.Background(), c, Options{})
}

// StartWithin is like Start, but gives up if ctx is done before the member runs.
func StartWithin(ctx context.Context, c config.Member, options Options) (*Server, error) {
	c.Logger = cmp.Or(c.Logger, zap.NewNop())
	s := &Server{
		config: c, options: options, sockets: listen.NewPool(c.ClientListeners),
		ready: make(chan struct{}), failed: make(chan error, 1),
	}
	s.markReady = sync.OnceFunc(func() { close(s.ready) })
	err := Validate(&c)
	if err == nil {
		err = s.recoverIfDue(ctx)
	}
	if err == nil {
		err = s.open(ctx)
	}
	if err != nil {
		_ = s.sockets.Close()
		return nil, err
	}
	listeners := s.current.Load().listeners
	for i := range listeners { // a copy would race with instance.accept
		if l := &listeners[i]; l.traffic != apiserver.Metrics {
			s.clientAddrs = append(s.clientAddrs, l.Addr())
		}
	}
	running, cancel := context.WithCancel(context.Background())
	s.stopSupervisor = cancel
	s.supervisor.Go(func() { s.supervise(running) })
	return s, nil
}

func (s *Server) open(ctx context.Context) error {
	opened, err := startInstance(ctx, s.config, s.options, s.sockets)
	s.current.Store(opened)
	return err
}

// supervise reopens the member whenever it asks for that, until it fails or ctx is done.
func (s *Server) supervise(ctx context.Context) {
	for ctx.Err() == nil {
		err := s.awaitHalt(ctx)
		if errors.Is(err, core.ErrReopen) {
			err = s.reopen(ctx)
		}
		if err != nil {
			s.failed <- err
			return
		}
	}
}

// awaitHalt returns why the current instance halts, or nil once ctx is done.
func (s *Server) awaitHalt(ctx context.Context) error {
	current := s.current.Load()
	for ready := current.ready; ; ready = nil {
		select {
		case <-ready:
			s.markReady()
		case err := <-current.driver.Failed():
			if current.isReady() {
				s.markReady()
			}
			return err
		case <-ctx.Done():
			return nil
		}
	}
}

// reopen replaces the halted instance, unless ctx is done first. It keeps all settings: a start
// without ForceNewCluster would count as the operator's request to rearm that.
func (s *Server) reopen(ctx context.Context) error {
	s.config.Logger.Warn("restarting the member, as the snapshot that it has received does not " +
		"fit into memory alongside its old state")
	if s.current.Load().isReady() {
		s.options.HoldUntilAuth = false // the caller has done its part, and root may have undone it
	}
	s.sockets.Reclaim()
	closing, cancel := context.WithTimeout(ctx, StopTimeout(&s.config))
	defer cancel()
	_ = s.current.Swap(nil).close(closing) // the member has stopped already
	debug.FreeOSMemory()
	if ctx.Err() != nil {
		return nil
	}
	err := s.open(ctx)
	if err == nil || ctx.Err() != nil {
		return nil
	}
	return errors.Join(err, s.sockets.Close())
}

// Close transfers leadership, refuses new connections, lets the calls in flight finish, and stops
// the member. Once ctx is done, it aborts the rest as a crash would, and returns an error. No
// acknowledged write is lost. A deadline before StopTimeout shortens the calls' time first. A
// reopen that is loading the data finishes that first.
func (s *Server) Close(ctx context.Context) error {
	s.closeOnce.Do(func() {
		s.stopSupervisor()
		s.supervisor.Wait()
		if current := s.current.Load(); current != nil {
			s.closeErr = current.close(ctx)
		}
		s.closeErr = errors.Join(s.closeErr, s.sockets.Close())
	})
	return s.closeErr
}

// Ready is closed when clients are first served.
func (s *Server) Ready() <-chan struct{} { return s.ready }

// Failed delivers the member's fatal error, if that precedes Close: its disk failed, its data was
// lost or changed (membership.ErrBootstrapped, core.ErrDataLost, integrity.ErrDiffers), Follow does
// not match its cluster (shadow.ErrFollowFlag), it was removed from its cluster
// (membership.ErrRemoved), or it could not reopen. From then on it serves no clients.
func (s *Server) Failed() <-chan error { return s.failed }

// Quarantine isolates a member that has failed with integrity.ErrDiffers, instead of Close. Peers
// see a crash. Clients are disconnected, and new ones are redirected to other members. Only Status,
// HashKV, health checks and metrics are still served.
func (s *Server) Quarantine() {
	if current := s.current.Load(); current != nil {
		current.quarantine()
	}
}

// API returns the API server while the member serves clients, or else nil. A reopen replaces it, so
// the caller must not keep it.
func (s *Server) API() *apiserver.Server {
	if current := s.current.Load(); current != nil && current.isReady() {
		return current.apiServer
	}
	return nil
}

// ClientAddr returns the address of the first client listener, with the actual port if the URL has
// port 0.
func (s *Server) ClientAddr() net.Addr {
	if len(s.clientAddrs) == 0 {
		return nil
	}
	return s.clientAddrs[0]
}

// ClientAddrs returns the addresses of all client listeners.
func (s *Server) ClientAddrs() []net.Addr { return slices.Clone(s.clientAddrs) }

// BackupErr returns why this member's latest listing or upload of backups failed, or nil. A
// follower accesses the bucket only at its start. It may be called after Close.
func (s *Server) BackupErr() error {
	current := s.current.Load()
	if current == nil || current.bucket == nil {
		return nil
	}
	return current.bucket.Err()
}

// HasLargeValues reports whether any values are in value files, or will be soon. The server must be
// ready.
func (s *Server) HasLargeValues() bool {
	current := s.current.Load()
	if current == nil {
		return false
	}
	v := current.driver.View()
	defer v.Release()
	return v.HasLarge()
}
