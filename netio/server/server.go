// Package server assembles one production member: data directory, peer transport, driver and client
// API server. It orders the startup and shutdown of these parts. Package boot decides the member's
// identity, and whether its data is usable.
//
// The subpackages capacity, metrics, recorder and secrets each do one job for a member.
//
// Concurrency: a Server's methods may be called by any goroutine.
package server

import (
	"cmp"
	"context"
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

	"github.com/detcd/detcd/netio/apiserver"
	"github.com/detcd/detcd/netio/bucket"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/netio/disk/volume"
	"github.com/detcd/detcd/netio/driver"
	"github.com/detcd/detcd/netio/etcddir"
	"github.com/detcd/detcd/netio/listen"
	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/netio/server/capacity"
	"github.com/detcd/detcd/netio/server/events"
	"github.com/detcd/detcd/netio/server/metrics"
	"github.com/detcd/detcd/netio/server/recorder"
	"github.com/detcd/detcd/netio/server/secrets"
	"github.com/detcd/detcd/netio/shadowsource"
	"github.com/detcd/detcd/netio/tls"
	"github.com/detcd/detcd/netio/tracing"
	"github.com/detcd/detcd/netio/transport"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/token"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/quota"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/statemachine"
)

// Errors of Start.
var (
	// ErrMemory means that the member's data does not fit into memory. Nothing was changed.
	ErrMemory = capacity.ErrMemory
	// ErrAuthOptions means that the setting AuthToken is invalid.
	ErrAuthOptions = secrets.ErrAuthOptions
)

// instance is the member from one opening of its data until it is closed. A Server replaces it to
// reopen.
type instance struct {
	config      config.Member
	options     Options
	log         *zap.Logger
	self        port.MemberID
	dir         *disk.Dir
	startup     *boot.Start // decides the identity, and validates the data
	descriptors *capacity.Descriptors
	memory      *capacity.Memory
	metrics     *metrics.Metrics
	recorder    *recorder.Recorder
	turns       recorder.Turns
	events      *events.List
	files       fileStatus
	driver      *driver.Driver
	watchdog    driver.Watchdog
	tracer      *tracing.Tracer      // nil without tracing
	bucket      *bucket.Bucket       // nil without continuous backup
	source      *shadowsource.Source // nil unless this is a shadow
	sourceLane  port.Lane            // see runInTurn
	sockets     *peerSockets
	peers       *peerNetwork
	apiServer   *apiserver.Server
	signingKey  token.Key
	// listeners queue connections in the kernel until the member is ready, or awaitJoined opens
	// them.
	listeners  []listener
	clientTLS  *tls.Credentials // nil if no listener uses TLS
	closeFiles func() error     // nil until the event loop runs
	progress   startProgress
	joined     chan struct{} // closed by the member
	serving    atomic.Bool   // all calls are admitted; set just before ready is closed
	ready      chan struct{}
	ctx        context.Context
	cancel     context.CancelFunc
	background sync.WaitGroup
}

// startInstance opens the member on the given sockets. It gives up if ctx is done before the member
// runs.
func startInstance(ctx context.Context, c config.Member, options Options,
	pool *listen.Pool) (*instance, error) {
	s, err := startOnce(ctx, c, options, pool, nil)
	if needsRepair(&c, err) {
		return startOnce(ctx, c, options, pool, err)
	}
	return s, err
}

// needsRepair reports whether a failed start is followed by a second attempt.
func needsRepair(c *config.Member, err error) bool {
	return err != nil && c.RepairFromPeers && boot.Repairable(disk.System, err)
}

// startOnce makes one attempt to start. prevErr is the repairable error of the previous attempt, or
// nil.
func startOnce(ctx context.Context, c config.Member, options Options, pool *listen.Pool,
	prevErr error) (_ *instance, err error) {
	recent := events.NewList()
	lines := &logging.Lines{Unredacted: recent.Core()}
	c.Logger = lines.Wrap(c.Logger)
	if options.UseLogger != nil {
		options.UseLogger(c.Logger)
	}
	s := &instance{config: c, options: options, log: c.Logger, events: recent}
	s.metrics = metrics.New(c.WarnApplyDuration)
	s.joined = make(chan struct{})
	s.ready = make(chan struct{})
	s.ctx, s.cancel = context.WithCancel(context.Background())
	defer func() {
		if prevErr == nil && needsRepair(&c, err) {
			pool.Reclaim()
		}
		if err != nil {
			_ = s.close(cancelledContext())
		}
	}()
	s.descriptors, err = capacity.ShareDescriptors(s.log)
	if err != nil {
		return nil, err
	}
	s.bucket, err = openBucket(&s.config, backupDirPolicy{s})
	if err != nil {
		return nil, err
	}
	s.source, err = openSource(&s.config, s.log, s.runInTurn)
	if err != nil {
		return nil, err
	}
	// Open the sockets first, so that a port conflict leaves no data directory behind.
	s.listeners, err = openListeners(&s.config, pool)
	if err != nil {
		return nil, err
	}
	if err := s.openTLS(); err != nil {
		return nil, err
	}
	s.sockets, err = listenPeers(&s.config, pool, logging.NewPort(s.log))
	if err != nil {
		return nil, err
	}
	s.memory = capacity.NewMemory(c.MemoryLimit, c.MemoryBudget, s.log)
	if c.UnsafeNoFsync {
		s.log.Warn("--unsafe-no-fsync: writes are acknowledged without fsync. A machine crash or " +
			"power failure can lose them and corrupt the data. Use this flag only for tests")
	}
	s.prepareStart(ctx)
	identity, err := s.startup.Begin(prevErr)
	if err != nil {
		return nil, err
	}
	if err := s.selfSign(); err != nil {
		return nil, err
	}
	if c.Tracing.Address != "" {
		c.Tracing.Instance = cmp.Or(c.Tracing.Instance, c.Name)
		c.Tracing.Logger = cmp.Or(c.Tracing.Logger, s.log)
		s.tracer, err = tracing.New(c.Tracing)
		if err != nil {
			return nil, err
		}
	}
	s.turns.AfterTurn = s.metrics.TurnEnded
	s.self = identity.Self
	s.driver = driver.New(driver.Options{Observer: &s.turns, StopLimit: memberStopTimeout(&c)})
	if err := s.openAPIServer(identity, lines); err != nil {
		return nil, err
	}
	s.background.Go(s.logProgress)
	s.background.Go(s.checkBucket)
	if err := s.startMember(identity); err != nil {
		return nil, err
	}
	s.runPeriodically(driver.WatchdogInterval, func() { s.watchdog.Check(s.driver) })
	s.runPeriodically(fileCheckInterval, s.checkFiles)
	s.runPeriodically(time.Second, s.memory.Refresh)
	if c.ClientTLS.CRLFile != "" || c.PeerTLS.CRLFile != "" {
		s.runPeriodically(revocationInterval, s.closeRevoked)
	}
	s.background.Go(s.serveWhenJoined)
	s.background.Go(s.checkPeerURLs)
	s.background.Go(s.recordRecovery)
	s.background.Go(s.warnIfBackupUnconfigured)
	s.background.Go(s.closeSourceOnPromotion)
	if len(identity.InitialMembers) > 1 {
		s.background.Go(func() { s.watchBootstrap(identity) })
	}
	return s, nil
}

// prepareStart sets s.startup.
func (s *instance) prepareStart(ctx context.Context) {
	s.startup = &boot.Start{
		Flags: *s.bootFlags(), FileSystem: disk.System, Peers: bootPeers{s, ctx, time.Now()},
		Logger: logging.NewPort(s.log), MissingMount: volume.MissingMount,
		Resources: offline.Resources{
			Limits:  core.Limits{StoreBytes: s.memory.Budget()},
			Scratch: func() (port.File, error) { return disk.Scratch(s.config.DataDir) },
		},
		OpenDir: func() (*datadir.Dir, error) {
			options := disk.DirOptions{WALDir: s.config.WALDir, NoSync: s.config.UnsafeNoFsync}
			if s.metrics != nil { // a recovery has none
				options.ObserveShortage = s.handleFileWait
				options.ObserveWALSync = s.metrics.ObserveWALSync
			}
			dir, err := disk.OpenDir(s.config.DataDir, options)
			if err != nil {
				return nil, err
			}
			for _, warning := range dir.Warnings() {
				s.log.Warn(warning)
			}
			s.dir = dir
			return dir.Dir, nil
		},
		CloseDir: func() error { return s.dir.Close() },
		OpenEtcd: func() (*boot.Etcd, error) {
			return etcddir.Claim(s.config.DataDir, s.config.WALDir, s.startup.Resources.Limits)
		},
		Shadow:   len(s.config.Follow) > 0,
		Discover: func(hasIdentity bool) error { return s.discover(ctx, hasIdentity) },
	}
}

// startMember opens the member and starts its event loop. With much data this is slow: see
// startProgress.
func (s *instance) startMember(identity boot.Identity) (err error) {
	self, cluster := identity.Self, identity.Cluster
	c := &s.config
	logger := logging.NewPort(s.log)
	if err := s.startup.CheckCorruptMarker(self); err != nil {
		return s.startup.WithAdvice(err)
	}
	s.openPeers(cluster, logger)
	nodeConfig := core.Config{
		RunID:           rand.Uint64(),
		Name:            c.Name,
		ClientURLs:      listen.FormatURLs(c.AdvertiseClientURLs),
		SigningKey:      s.signingKey.Public(),
		StrictReconfig:  c.StrictReconfig,
		TickInterval:    c.HeartbeatInterval,
		ElectionTicks:   electionTicks(c),
		DisablePreVote:  !c.PreVote,
		SnapshotEntries: c.SnapshotEntries,
		CatchUpEntries:  c.CatchUpEntries,
		PromoteLearners: c.PromoteLearners,
		AvoidLeadership: c.AvoidLeadership,
		CampaignAtStart: c.CampaignAtStart,
		History:         core.History(c.History),
		AlarmQuota:      alarmQuota(c),
		QuotaBytes:      quotaBytes(c),
		CompareInterval: c.CorruptCheckTime,
		ScrubInterval:   c.CorruptCheckTime,
		CompareHistory:  c.CompactHashCheckTime,
		RetainLog:       core.Retained(c.RetainLog),
		BackupKeep:      c.BackupKeep,
		FollowCompare:   c.FollowCompare,
		ExtraOpenFiles:  s.descriptors.ValueFiles,

		EtcdSnapshotInterval: c.BackupSnapshotInterval,
	}
	memberLog, opened := newMemberLog(s.log)
	ports := node.Ports{
		Clock: s.driver.Clock(), WallClock: driver.WallClock{}, Network: s.peers, Logger: memberLog,
		WALLane: s.driver.Lane(), WatermarkLane: s.driver.Lane(), ValueLane: s.driver.Lane(),
		// These lanes' work is optional: the WAL has all the data of a snapshot or value file.
		SnapshotLane: s.driver.OptionalLane(), HistoryLane: s.driver.OptionalLane(), ScrubLane: s.driver.OptionalLane(),
		Observer: s.events.Observer(self, c, s.metrics.Observer(self, logger, s.tracer,
			failureObserver{s: s, repairCommand: s.startup.RepairAdvice()})),
		Joined: func() { close(s.joined) }, TokenKey: secrets.NewKey,
		Scratch: s.startup.Resources.Scratch,
		Space: &quota.SpacePorts{Lane: s.driver.OptionalLane(), MemoryLimit: s.memory.Limit,
			SeparateWAL: volume.Separate(s.startup.Dir.LogPath(), s.startup.Dir.SnapshotPath())},
		Serves: s.isReady, Backup: s.backupPorts(), Follow: s.followPorts(),
		Compacted: s.metrics.ObserveCompaction,
	}
	ports.WALDisk, ports.SnapshotDisk = s.metrics.Disks(s.dir.WAL(), s.dir.Snapshots(), s.progress.observeRead)
	s.memory.Configure(&nodeConfig.Limits, &ports, s.progress.loadedPercent)
	m, err := s.startup.Open(identity, nodeConfig, ports)
	if err != nil {
		return err
	}
	s.dir.StartMonitoring()
	s.log.Info("starting member", zap.String("local-member-id", formatID(self)), zap.String("cluster-id", fmt.Sprintf("%x", cluster)), zap.String("name", c.Name),
		zap.Uint64("snapshot-catchup-entries", c.CatchUpEntries))
	opened(m.Status())
	s.events.MemberName = func(id port.MemberID) string {
		view := m.AcquireView()
		defer view.Release()
		info, _ := view.Member(uint64(id))
		return info.Name
	}
	s.driver.Start(m)
	s.closeFiles = m.CloseFiles
	s.progress.running.Store(true)
	return nil
}

// openAPIServer creates the client API server, before the member exists. Metrics and health checks
// are served at once, clients later.
func (s *instance) openAPIServer(identity boot.Identity, lines *logging.Lines) (err error) {
	c := &s.config
	limits := call.DefaultLimits()
	limits.MaxTxnOps = int(c.MaxTxnOps)
	limits.MaxRequestBytes = int(c.MaxRequestBytes)
	limits.MaxLearners = c.MaxLearners
	limits.StrictReconfig = c.StrictReconfig
	limits.QuotaBytes = quotaBytes(c)
	s.signingKey = secrets.NewSigningKey()
	tokens, err := secrets.NewTokens(c.AuthToken, c.AuthTokenTTL, identity.Cluster, s.signingKey,
		func() uint64 { return s.driver.Status().HistoryID })
	if err != nil {
		return err
	}
	member := &metrics.Member{
		ID: s.self, Driver: s.driver, Memory: s.memory, Quota: limits.QuotaBytes,
		Log: s.dir.WAL(), Snapshots: s.dir.Snapshots(), FilesMissing: s.files.writeError, Certificates: s.certificateExpiries,
		Peers: func() []transport.PeerStatus { return s.peers.Peers() }, // s.peers is still nil

		BackupUnset: s.backupUnset(), FailingReloads: s.failingReloads, Ready: s.isReady,
	}
	s.metrics.RegisterMember(member)
	s.recorder = recorder.New(recorder.Source{
		Member: member, Metrics: s.metrics, Config: c, Descriptors: s.descriptors, Lines: lines,
		Flags:  s.options.ReportedFlags,
		Events: s.events.All, Turns: &s.turns, Starting: func() bool { return !s.serving.Load() },
		PeerRoundTrip: func(url string, r *http.Request) (*http.Response, error) {
			return s.peers.PeerRoundTrip(url, r)
		},
		PeerTime: s.probeTime,
	})
	latch := call.Admitter{
		Limits: limits, Tokens: tokens, Secrets: secrets.NewPasswords(c.BcryptCost),
		FilesMissing: s.files.writeError, Recorder: s.recorder, Admit: s.admit,
	}
	s.apiServer, err = apiserver.New(apiserver.Config{
		Member: *c, Admitter: latch, EntryTimes: s.metrics.EntryTimes, Tracer: s.tracer, Registry: s.metrics.Registry,
		MemoryLimit: func() int64 { return s.memory.Limit().Bytes }, MemoryFits: s.memory.Fits,
		HealthTimeout: requestTimeout(c), Starting: s.progress.describe,
		Stuck: s.watchdog.Err, Vars: s.debugVars,
	}, s.driver)
	if err != nil {
		return err
	}
	s.serve(apiserver.Metrics)
	return nil
}

// quotaBytes returns the storage quota; negative means unlimited.
func quotaBytes(c *config.Member) int64 {
	return cmp.Or(c.QuotaBytes, call.DefaultLimits().QuotaBytes)
}

// alarmQuota returns core.Config.AlarmQuota.
func alarmQuota(c *config.Member) int64 {
	switch quota := quotaBytes(c); {
	case c.KeepAlarms:
		return 0
	case quota < 0:
		return math.MaxInt64 // memory or disk space can raise the alarm too
	default:
		return quota
	}
}

func electionTicks(c *config.Member) int { return int(c.ElectionTimeout / c.HeartbeatInterval) }

func (s *instance) isReady() bool {
	select {
	case <-s.ready:
		return true
	default:
		return false
	}
}

// serveWhenJoined starts serving clients once the member has joined its cluster, which takes a
// quorum.
func (s *instance) serveWhenJoined() {
	if !s.awaitJoined() {
		return
	}
	if !s.checkHashes() || !s.awaitAuth() {
		return
	}
	s.serving.Store(true)
	s.apiServer.Ready()
	s.serve(apiserver.All)
	s.logVersion()
	s.logWebUI()
	s.logReady()
	close(s.ready)
	s.runPeriodically(recorder.Interval, s.recorder.RecordPoint)
	s.runPeriodically(events.AlarmInterval, func() {
		view := s.driver.View()
		defer view.Release()
		s.events.CheckAlarms(view.Alarms(),
			recorder.ExhaustedQuota(view.QuotaBytes(), quotaBytes(&s.config)))
	})
	s.runPeriodically(clockCheckInterval, s.checkClocks)
	s.finishRepair()
}

// awaitInterval is the polling interval of await.
const awaitInterval = 100 * time.Millisecond

// await waits until cond holds for the member's view. It returns false if the server closes first.
func (s *instance) await(cond func(*statemachine.View) bool) bool {
	for {
		v := s.driver.View()
		satisfied := cond(v)
		v.Release()
		if satisfied {
			return true
		}
		select {
		case <-time.After(awaitInterval):
		case <-s.ctx.Done():
			return false
		}
	}
}

// runPeriodically calls fn in the background at each interval, until the server closes. Close does
// not wait for fn, which may hang on a network file system.
func (s *instance) runPeriodically(interval time.Duration, fn func()) {
	go func() {
		tick := time.NewTicker(interval)
		defer tick.Stop()
		for s.ctx.Err() == nil {
			fn()
			select {
			case <-tick.C:
			case <-s.ctx.Done():
			}
		}
	}()
}

// serve hands the metrics listeners, or all the others, to the API server.
func (s *instance) serve(t apiserver.Traffic) {
	for i := range s.listeners {
		l := &s.listeners[i]
		if (l.traffic == apiserver.Metrics) != (t == apiserver.Metrics) {
			continue
		}
		s.accept(l)
		msg := "serving client traffic insecurely; this is strongly discouraged!"
		if l.secure {
			msg = "serving client traffic securely"
		}
		if t == apiserver.Metrics {
			msg = "serving metrics"
		}
		level := zap.InfoLevel
		if logging.IsTerminalFormat(s.log) || l.inProcess() {
			level = zap.DebugLevel // logReady summarizes this in one line
		}
		s.log.Log(level, msg, zap.String("address", l.Addr().String()))
	}
}

// accept starts accepting connections on l, unless it does already.
func (s *instance) accept(l *listener) {
	if l.accepting {
		return
	}
	limited, credentials := s.limitAndSecure(l)
	s.apiServer.Serve(limited, credentials, l.plain, l.traffic)
	l.accepting = true
}

// limitAndSecure returns a listener with its connection limit, and its credentials, if any.
func (s *instance) limitAndSecure(l *listener) (_ net.Listener, credentials *tls.Credentials) {
	limit := s.descriptors.Clients
	if l.traffic == apiserver.Metrics {
		limit = s.descriptors.Metrics
	}
	if l.secure {
		credentials = s.clientTLS
	}
	return limit.Listener(l.Listener), credentials
}

// logReady logs that clients are served. The text is etcd's, as programs wait for it. The terminal
// format adds the URLs.
func (s *instance) logReady() {
	const ready = "ready to serve client requests"
	if !logging.IsTerminalFormat(s.log) {
		s.log.Info(ready)
		return
	}
	var urls []string
	for i := range s.listeners {
		if l := &s.listeners[i]; l.traffic != apiserver.Metrics && !l.inProcess() {
			urls = append(urls, l.url())
		}
	}
	s.log.Info("serving on "+strings.Join(urls, ", ")+": "+ready, zap.String("data-dir", s.config.DataDir))
}

// formatID formats a member id as etcd does.
func formatID(m port.MemberID) string { return fmt.Sprintf("%x", uint64(m)) }
