// Package server puts one member together for the real world: data directory, peer transport,
// driver and doors. It decides in which order these parts start and stop. Who the member is, and
// whether it can go on with its data, package boot decides.
//
// The packages below it do one job each for a member: capacity, metrics, recorder, secrets.
//
// Concurrency: a Server's methods may be called by any goroutine.
package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/bucket"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/netio/door"
	"github.com/detcd/detcd/netio/door/services"
	"github.com/detcd/detcd/netio/driver"
	"github.com/detcd/detcd/netio/etcddir"
	"github.com/detcd/detcd/netio/internal/volume"
	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/netio/server/capacity"
	"github.com/detcd/detcd/netio/server/metrics"
	"github.com/detcd/detcd/netio/server/recorder"
	"github.com/detcd/detcd/netio/server/secrets"
	"github.com/detcd/detcd/netio/source"
	"github.com/detcd/detcd/netio/tls"
	"github.com/detcd/detcd/netio/tracing"
	"github.com/detcd/detcd/netio/transport"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/datadir"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// Config is what a server is told about itself.
type Config = config.Member

// DefaultConfig is etcd's configuration of a single member on the loopback interface, with its data in ./default.etcd.
func DefaultConfig() Config { return config.Default() }

// Errors of Start.
var (
	// ErrMemory says that the member's data does not fit into memory. Nothing was changed.
	ErrMemory = capacity.ErrMemory
	// ErrAuthOptions says that nothing can be made of Config.AuthToken.
	ErrAuthOptions = secrets.ErrAuthOptions
)

// Server is a running member.
type Server struct {
	config      Config
	log         *zap.Logger
	self        port.MemberID
	dir         *disk.Dir
	start       *boot.Start // decides who the member is, and whether its data will do
	descriptors *capacity.Descriptors
	memory      *capacity.Memory
	metrics     *metrics.Metrics
	recorder    *recorder.Recorder
	turns       recorder.Turns
	files       files // whether they are where they were
	driver      *driver.Driver
	watchdog    driver.Watchdog
	tracer      *tracing.Tracer // nil: nothing is traced
	bucket      *bucket.Bucket  // nil: there are no backups
	source      *source.Source  // nil: no cluster is followed
	answers     port.Lane       // see inTurn
	sockets     *peerSockets    // for other members, until the transport has them
	peers       *peers
	door        *door.Door
	// listeners queue connections in the kernel until the member is ready, or awaitJoined opens them.
	listeners  []listener
	clientTLS  *tls.Credentials // nil: no listener needs them
	noting     sync.Mutex       // held while notes are written, or moved, as the member runs
	closeFiles func() error     // nil: the member takes no turns
	progress   progress         // of the start
	joined     chan struct{}    // closed by the member
	serving    atomic.Bool      // all calls are admitted; set just before ready is closed
	ready      chan struct{}
	ctx        context.Context
	cancel     context.CancelFunc
	background sync.WaitGroup
	closing    sync.Once
	closed     error
}

// Start brings a member up. When it returns, the sockets are open and the member runs, but serves clients only once it is Ready, which takes a
// quorum of its cluster. A member that joins a running cluster first waits until somebody there answers.
func Start(c Config) (_ *Server, err error) { return StartWithin(context.Background(), c) }

// StartWithin is Start, but gives up when ctx ends before the member runs.
func StartWithin(ctx context.Context, c Config) (*Server, error) {
	s, err := startOnce(ctx, c, nil)
	if err != nil && c.RepairFromPeers && boot.Repairable(disk.System, err) {
		return startOnce(ctx, c, err)
	}
	return s, err
}

// startOnce brings a member up. damage is why the start before this one has failed; nil: there was none.
func startOnce(ctx context.Context, c Config, damage error) (_ *Server, err error) {
	if c.Logger == nil {
		c.Logger = zap.NewNop()
	}
	lines := &logging.Lines{}
	c.Logger = lines.Keep(c.Logger)
	s := &Server{config: c, log: c.Logger, metrics: metrics.New(c.WarnApplyDuration)}
	s.joined, s.ready = make(chan struct{}), make(chan struct{})
	s.ctx, s.cancel = context.WithCancel(context.Background())
	defer func() {
		if err != nil {
			_ = s.close(expired())
		}
	}()
	if s.descriptors, err = capacity.ShareDescriptors(s.log); err != nil {
		return nil, err
	}
	if s.bucket, err = openBucket(&s.config, backupDir{s}); err != nil {
		return nil, err
	}
	if s.source, err = openSource(&s.config, s.log, s.inTurn); err != nil {
		return nil, err
	}
	// The sockets come first: if a port is in use, no data directory is left behind.
	if s.listeners, err = openListeners(&s.config); err != nil {
		return nil, err
	}
	if err := s.openTLS(); err != nil {
		return nil, err
	}
	if s.sockets, err = listenPeers(&s.config, logging.NewPort(s.log)); err != nil {
		return nil, err
	}
	s.memory = capacity.NewMemory(c.MemoryLimit, c.MemoryBudget, s.log)
	if c.UnsafeNoFsync {
		s.log.Warn("--unsafe-no-fsync: writes are acknowledged without fsync. A machine crash or " +
			"power failure can lose them and corrupt the data. Use this flag only for tests")
	}
	s.prepareStart(ctx)
	who, err := s.start.Begin(damage)
	if err != nil {
		return nil, err
	}
	if err := s.selfSign(); err != nil {
		return nil, err
	}
	if c.Tracing.Address != "" {
		c.Tracing.Instance, c.Tracing.Logger = cmp.Or(c.Tracing.Instance, c.Name), s.log
		if s.tracer, err = tracing.New(c.Tracing); err != nil {
			return nil, err
		}
	}
	s.turns.AfterTurn = s.metrics.TurnEnded
	s.self = who.Self
	s.driver = driver.New(driver.Options{Observer: &s.turns, StopLimit: config.StopTimeout(&c)})
	if err := s.openDoor(who, lines); err != nil {
		return nil, err
	}
	s.background.Go(s.sayProgress)
	s.background.Go(s.checkBucket)
	if err := s.startMember(who); err != nil {
		return nil, err
	}
	s.regularly(driver.WatchdogInterval, func() { s.watchdog.Check(s.driver) })
	s.regularly(filesEvery, s.lookAtFiles)
	s.regularly(time.Second, s.memory.Follow)
	s.background.Go(s.join)
	s.background.Go(s.checkPeerURLs)
	s.background.Go(s.leaveSource)
	if len(who.Founding) > 1 {
		s.background.Go(func() { s.watchFounding(who) })
	}
	return s, nil
}

// prepareStart makes what decides how the member begins.
func (s *Server) prepareStart(ctx context.Context) {
	s.start = &boot.Start{
		Flags: *config.Flags(&s.config), Machine: disk.System, Others: asker{s, ctx, time.Now()}, Logger: logging.NewPort(s.log),
		Means: offline.Means{
			Limits:  node.Limits{StoreBytes: s.memory.Budget()},
			Scratch: func() (port.File, error) { return disk.Scratch(s.config.DataDir) },
		},
		OpenDir: func() (*datadir.Dir, error) {
			dir, err := disk.OpenDir(s.config.DataDir, disk.DirOptions{
				WALDir: s.config.WALDir, NoSync: s.config.UnsafeNoFsync, ObserveShortage: s.fileWaits,
				ObserveWALSync: s.metrics.ObserveWALSync, ObserveSnapshotSync: s.metrics.ObserveSnapshotSync,
			})
			if err != nil {
				return nil, err
			}
			for _, w := range dir.Warnings() {
				s.log.Warn(w)
			}
			s.dir = dir
			return dir.Dir, nil
		},
		CloseDir: func() error { return s.dir.Close() },
		OpenEtcd: func() (*boot.Etcd, error) {
			return etcddir.Claim(s.config.DataDir, s.config.WALDir, s.start.Means.Limits)
		},
		Shadow:   len(s.config.Follow) > 0,
		Discover: func(known bool) error { return s.discover(ctx, known) },
	}
}

// startMember opens the member and begins its turns. With much data that takes long: see progress.
func (s *Server) startMember(who boot.Identity) (err error) {
	self, cluster := who.Self, who.Cluster
	c := &s.config
	logger := logging.NewPort(s.log)
	if err := s.start.FoundCorrupt(self); err != nil {
		return s.start.WaysOn(err)
	}
	s.openPeers(cluster, logger)
	about := node.Config{
		Life:            rand.Uint64(),
		Name:            c.Name,
		ClientURLs:      config.Texts(c.AdvertiseClientURLs),
		StrictReconfig:  c.StrictReconfig,
		TickInterval:    c.HeartbeatInterval,
		ElectionTicks:   electionTicks(c),
		DisablePreVote:  !c.PreVote,
		SnapshotEntries: c.SnapshotEntries,
		CatchUpEntries:  c.CatchUpEntries,
		PromoteLearners: c.PromoteLearners,
		AvoidLeadership: c.AvoidLeadership,
		History:         c.History,
		AlarmQuota:      alarmQuota(c),
		CompareInterval: c.CorruptCheckTime,
		ScrubInterval:   c.CorruptCheckTime,
		CompareHistory:  c.CompactHashCheckTime,
		RetainLog:       c.RetainLog,
		BackupKeep:      c.BackupKeep,
		FollowCompare:   c.FollowCompare,
	}
	memberLog, opened := newMemberLog(s.log)
	ports := node.Ports{
		Clock: s.driver.Clock(), Calendar: driver.Calendar{}, Network: s.peers, Logger: memberLog,
		WALLane: s.driver.Lane(), ReachLane: s.driver.Lane(), ValueLane: s.driver.Lane(),
		// The log has all that a snapshot or a file of values would hold.
		SnapshotLane: s.driver.SpareLane(), HistoryLane: s.driver.SpareLane(), ScrubLane: s.driver.SpareLane(),
		Observer: s.metrics.Observer(self, logger, s.tracer, trouble{s: s, repair: s.start.Healing()}),
		Joined:   func() { close(s.joined) }, TokenKey: secrets.NewKey, Scratch: s.start.Means.Scratch,
		Space: &node.SpacePorts{Lane: s.driver.SpareLane(), MemoryLimit: s.memory.Limit,
			Apart: volume.Separate(s.start.Dir.LogPath(), s.start.Dir.SnapshotPath())},
		Serves: s.isReady, Backup: s.backupPorts(), Follow: s.followPorts(),
		RaiseDirFormat: s.raiseDirFormat,
	}
	ports.WALDisk, ports.SnapshotDisk = s.metrics.Disks(s.dir.WAL(), s.dir.Snapshots(), s.progress.read)
	s.memory.Provide(&about.Limits, &ports, s.progress.loaded)
	m, err := s.start.Open(who, about, ports)
	if err != nil {
		return err
	}
	s.dir.Keep()
	s.log.Info("starting member", zap.String("local-member-id", id(self)), zap.String("cluster-id", fmt.Sprintf("%x", cluster)), zap.String("name", c.Name),
		zap.Uint64("snapshot-catchup-entries", c.CatchUpEntries))
	opened(m.Status())
	s.driver.Start(m)
	s.closeFiles = m.CloseFiles
	s.progress.open.Store(true)
	return nil
}

// openDoor makes the doors, before there is a member. Metrics and health checks are served at once, clients later.
func (s *Server) openDoor(who boot.Identity, lines *logging.Lines) (err error) {
	c := &s.config
	limits := call.DefaultLimits()
	limits.MaxTxnOps, limits.MaxRequestBytes = int(c.MaxTxnOps), int(c.MaxRequestBytes)
	limits.MinLeaseTTL = call.MinLeaseTTL(c.HeartbeatInterval, electionTicks(c))
	limits.MaxLearners, limits.StrictReconfig = c.MaxLearners, c.StrictReconfig
	limits.QuotaBytes = quota(c)
	tokens, err := secrets.NewTokens(c.AuthToken, c.AuthTokenTTL, who.Cluster)
	if err != nil {
		return err
	}
	member := &metrics.Member{
		ID: s.self, Driver: s.driver, Memory: s.memory, Quota: limits.QuotaBytes,
		Log: s.dir.WAL(), Snapshots: s.dir.Snapshots(), Astray: s.files.unwritable, Certificates: s.certificates,
		Peers: func() []transport.PeerStatus { return s.peers.Peers() }, // there are none yet
	}
	s.metrics.Show(member)
	s.recorder = recorder.New(recorder.Source{
		Member: member, Metrics: s.metrics, Config: c, Descriptors: s.descriptors, Lines: lines,
		Turns: &s.turns, Starting: func() bool { return !s.serving.Load() },
		AskForPage: func(url string, r *http.Request) (*http.Response, error) {
			return s.peers.AskForPage(url, r)
		},
	})
	gate := call.Gate{
		Limits: limits, Tokens: tokens, Secrets: secrets.NewPasswords(c.BcryptCost),
		Astray: s.files.unwritable, Recorder: s.recorder, Admit: s.admit,
	}
	s.door, err = door.New(door.Config{
		Config: services.Config{
			Member: *c, Gate: gate, EntryTimes: s.metrics.EntryTimes, Tracer: s.tracer, Registry: s.metrics.Registry,
			MemoryLimit: func() int64 { return s.memory.Limit().Bytes }, MemoryFits: s.memory.Fits,
		},
		HealthTimeout: config.RequestTimeout(c), Starting: s.progress.starting,
		Stuck: s.watchdog.Err,
	}, s.driver)
	if err != nil {
		return err
	}
	s.serve(door.Metrics)
	return nil
}

// quota bounds the stored bytes; negative: nothing does.
func quota(c *Config) int64 { return cmp.Or(c.QuotaBytes, call.DefaultLimits().QuotaBytes) }

// alarmQuota is node.Config's.
func alarmQuota(c *Config) int64 {
	switch quota := quota(c); {
	case c.KeepAlarms:
		return 0
	case quota < 0:
		return math.MaxInt64 // the alarm may also be about memory, or a disk
	default:
		return quota
	}
}

func electionTicks(c *Config) int { return int(c.ElectionTimeout / c.HeartbeatInterval) }

func (s *Server) isReady() bool {
	select {
	case <-s.ready:
		return true
	default:
		return false
	}
}

// join lets clients in once the member has joined its cluster, which takes a quorum.
func (s *Server) join() {
	if !s.awaitJoined() || !s.checkHashes() {
		return
	}
	s.serving.Store(true)
	s.door.Ready()
	s.serve(door.All)
	s.sayPage()
	s.sayReady()
	close(s.ready)
	s.regularly(recorder.Interval, s.recorder.Note)
	s.regularly(clockCheckInterval, s.checkClocks)
	s.finishRepair()
	s.gatherNotes()
	s.moveGuard()
}

// awaitPause is the time between two looks of await.
const awaitPause = 100 * time.Millisecond

// await waits until something is true of the member's state. False: the server closes.
func (s *Server) await(is func(*statemachine.View) bool) bool {
	for {
		v := s.driver.View()
		so := is(v)
		if v.Release(); so {
			return true
		}
		select {
		case <-time.After(awaitPause):
		case <-s.ctx.Done():
			return false
		}
	}
}

// regularly does something in the background, again and again until the server closes. It may
// hang, as a network's file system does.
func (s *Server) regularly(every time.Duration, do func()) {
	go func() {
		tick := time.NewTicker(every)
		defer tick.Stop()
		for s.ctx.Err() == nil {
			do()
			select {
			case <-tick.C:
			case <-s.ctx.Done():
			}
		}
	}()
}

// serve hands the listeners to the doors: those for metrics, or all others.
func (s *Server) serve(t door.Traffic) {
	for i := range s.listeners {
		l := &s.listeners[i]
		if (l.traffic == door.Metrics) != (t == door.Metrics) {
			continue
		}
		s.accept(l)
		how := "serving client traffic insecurely; this is strongly discouraged!"
		if l.secure {
			how = "serving client traffic securely"
		}
		if t == door.Metrics {
			how = "serving metrics"
		}
		level := zap.InfoLevel
		if logging.ForPerson(s.log) || l.within() {
			level = zap.DebugLevel // sayReady tells a person all of this in one line
		}
		s.log.Log(level, how, zap.String("address", l.Addr().String()))
	}
}

// accept starts accepting connections on l, unless it does already.
func (s *Server) accept(l *listener) {
	if l.served {
		return
	}
	within := s.descriptors.Clients
	if l.traffic == door.Metrics {
		within = s.descriptors.Metrics
	}
	var credentials *tls.Credentials
	if l.secure {
		credentials = s.clientTLS
	}
	s.door.Serve(within.Listener(l.Listener), credentials, l.plain, l.traffic)
	l.served = true
}

// sayReady logs that clients are served. The words are etcd's, as programs wait for them. To a person it also says where.
func (s *Server) sayReady() {
	const ready = "ready to serve client requests"
	if !logging.ForPerson(s.log) {
		s.log.Info(ready)
		return
	}
	var where []string
	for i := range s.listeners {
		if l := &s.listeners[i]; l.traffic != door.Metrics && !l.within() {
			where = append(where, l.url())
		}
	}
	s.log.Info("serving on "+strings.Join(where, ", ")+": "+ready, zap.String("data-dir", s.config.DataDir))
}

// Ready is closed when clients are served.
func (s *Server) Ready() <-chan struct{} { return s.ready }

// Failed delivers an error when the member can't go on: its disk failed, its data is not what it
// was (node.ErrBootstrapped, node.ErrDataLost, node.ErrDiffers), Config.Follow does not fit its
// cluster (node.ErrFollowFlag), or it was removed from its cluster (node.ErrRemoved). From then on
// it serves nobody.
func (s *Server) Failed() <-chan error { return s.driver.Failed() }

// ClientAddr is the address of the first listener for clients. If the URL has port 0, it has the real one.
func (s *Server) ClientAddr() net.Addr {
	for i := range s.listeners {
		if s.listeners[i].traffic != door.Metrics {
			return s.listeners[i].Addr()
		}
	}
	return nil
}

// ClientAddrs are the addresses of all listeners for clients.
func (s *Server) ClientAddrs() (all []net.Addr) {
	for i := range s.listeners {
		if s.listeners[i].traffic != door.Metrics {
			all = append(all, s.listeners[i].Addr())
		}
	}
	return all
}

// HasLargeValues says whether there are values that are in files, or will be soon. The server must be
// ready.
func (s *Server) HasLargeValues() bool {
	v := s.driver.View()
	defer v.Release()
	return v.HasLarge()
}

// Close stops the member. It takes no new requests, hands the leadership over, and answers the requests under way. What is left when ctx is done is
// cut off as by a crash, and the error says so. Nothing that was acknowledged is lost.
func (s *Server) Close(ctx context.Context) error {
	s.closing.Do(func() { s.closed = s.close(ctx) })
	return s.closed
}

// close ends all parts that have started.
func (s *Server) close(ctx context.Context) error {
	var errs []error
	s.cancel()
	if s.closeFiles != nil {
		// The member comes first. It answers all that waits in it; then the doors have only to send the answers.
		errs = append(errs, s.driver.Stop(ctx))
	} else if s.driver != nil {
		_ = s.driver.Stop(ctx) // its lanes have nothing to do
	}
	if s.bucket != nil {
		errs = append(errs, s.bucket.Close()) // after the member, which uploads its last writes
	}
	if s.source != nil {
		s.source.Close() // after the member, which would take that for the source's failure
	}
	s.background.Wait()
	if s.door != nil {
		errs = append(errs, s.door.Close(ctx))
	}
	for i := range s.listeners {
		if !s.listeners[i].served {
			errs = append(errs, s.listeners[i].Close())
		}
	}
	if s.sockets != nil {
		errs = append(errs, s.sockets.close())
	}
	if s.peers != nil {
		errs = append(errs, s.peers.Close(ctx))
	}
	if s.closeFiles != nil {
		// Answers have read values until now, and a lane that Stop has given up on may still write,
		// or read for an upload.
		unlock := s.dir.BeginClose()
		errs = append(errs, s.driver.AfterLanes(func() error { return errors.Join(s.closeFiles(), unlock()) }))
	} else if s.dir != nil {
		errs = append(errs, s.dir.Close())
	}
	_ = s.tracer.Close(ctx) // a collector that is gone is no reason for a stop that fails
	return errors.Join(errs...)
}

// expired is a context that is done already, for an end that waits for nothing.
func expired() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

// id writes a member's id as etcd does.
func id(m port.MemberID) string { return fmt.Sprintf("%x", uint64(m)) }
