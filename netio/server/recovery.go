package server

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/apiserver"
	"github.com/detcd/detcd/netio/bucket"
	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/netio/server/capacity"
	"github.com/detcd/detcd/netio/transport"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/recovery"
	"github.com/detcd/detcd/node/wire/links"
)

// A recovery precedes the member. It borrows the sockets, to exchange reports with its peers and to
// tell clients what it waits for. Package boot has its steps.

// Recovery is the setting --recover.
type Recovery struct {
	recovery.Setting
	// OpenBackup returns the bucket or file in Setting.From, whose calls end once ctx is done.
	OpenBackup func(ctx context.Context) boot.Backup
	// These are as in boot.RecoveryPorts.
	Check          func([]*recovery.Response) error
	ClusterImplied bool
}

// recoverIfDue returns once Options.Recovery, if any, is done.
func (s *Server) recoverIfDue(ctx context.Context) error {
	r := s.options.Recovery
	if r == nil {
		return nil
	}
	s.config.JoinExisting = true // the flags no longer determine the cluster's ids
	done, err := boot.DoneRecoveries(disk.System, s.config.DataDir)
	if err != nil || slices.Contains(done, r.ID()) {
		return err
	}
	stage := &recoveryStage{instance: &instance{config: s.config, options: s.options,
		log: s.config.Logger}}
	stage.ctx, stage.cancel = context.WithCancel(ctx)
	err = stage.open(s)
	if err == nil {
		err = stage.run(r)
	}
	s.sockets.Reclaim()
	err = errors.Join(err, stage.close())
	debug.FreeOSMemory()
	return err
}

// recordInterval is the time between two attempts of recordRecovery.
const recordInterval = time.Minute

// recordRecovery records a finished restore in the member's current bucket. After the loss of all
// disks, a setting that is still in place would otherwise replace later backups with its old data.
func (s *instance) recordRecovery() {
	r := s.options.Recovery
	if r == nil || r.Source == recovery.Survivors || r.Repeatable || s.bucket == nil {
		return
	}
	select {
	case <-s.ready: // backupDirPolicy needs the cluster's current state
	case <-s.ctx.Done():
		return
	}
	// checkBucket and the uploads report a failing bucket.
	for boot.RecordRecovery(s.bucket, r.Name) != nil {
		select {
		case <-time.After(recordInterval):
		case <-s.ctx.Done():
			return
		}
	}
}

// recoveryStage uses the parts of an instance that need no member.
type recoveryStage struct {
	*instance
	standIn   *apiserver.StandIn
	transport *transport.Transport
	published atomic.Pointer[publishedReport]
	lastDial  atomic.Pointer[peerDial]
}

// peerDial is a running member's attempt to connect.
type peerDial struct {
	cluster uint64
	at      time.Time
}

// recentDialer implements boot.RecoveryPorts.Dialer.
func (s *recoveryStage) recentDialer() uint64 {
	if last := s.lastDial.Load(); last != nil && time.Since(last.at) < 2*boot.ListenTime {
		return last.cluster
	}
	return 0
}

type publishedReport struct {
	report *recovery.Report // nil until the directory is open
	reason string
}

func (s *recoveryStage) open(server *Server) (err error) {
	c, pool, log := &s.config, server.sockets, logging.NewPort(s.log)
	if s.descriptors, err = capacity.ShareDescriptors(s.log); err != nil {
		return err
	}
	if s.listeners, err = openListeners(c, pool); err != nil {
		return err
	}
	if err := s.openTLS(); err != nil {
		return err
	}
	if s.sockets, err = listenPeers(c, pool, log); err != nil {
		return err
	}
	s.memory = capacity.NewMemory(c.MemoryLimit, c.MemoryBudget, s.log)
	s.published.Store(&publishedReport{reason: "waiting for the recovery " +
		s.options.Recovery.Name + ": it is opening its data"})
	// Its ids are nobody's, so it rejects the members that still run.
	s.transport = transport.New(transport.Config{Self: 1, Cluster: rand.Uint64() | 1,
		Listeners: s.sockets.listeners, TLS: s.sockets.tls, HTTPHandler: s,
		Logger:    logging.NewPort(zap.NewNop()),
		Dialed:    func(g links.Handshake) { s.lastDial.Store(&peerDial{g.Cluster, time.Now()}) },
		LocalAddr: localAddr(c, log), ElectionTimeout: c.ElectionTimeout,
		MaxPendingConns: s.descriptors.MaxPendingConns})
	s.sockets.listeners = nil
	s.standIn = apiserver.NewStandIn(func() string { return s.published.Load().reason })
	for i := range s.listeners {
		if l := &s.listeners[i]; !l.inProcess() {
			limited, credentials := s.limitAndSecure(l)
			s.standIn.Serve(limited, credentials, l.plain, l.traffic)
		}
	}
	return nil
}

func (s *recoveryStage) run(r *Recovery) error {
	s.prepareStart(s.ctx)
	ports := boot.RecoveryPorts{FetchReport: s.fetchReport, Random: rand.Uint64, Date: time.Now,
		Check: s.checkRound, ClusterImplied: r.ClusterImplied, Dialer: s.recentDialer,
		Publish: func(report recovery.Report, reason string) {
			s.published.Store(&publishedReport{&report, reason})
		}}
	var urls []string
	if s.config.BackupTo != "" && !r.Repeatable {
		urls = append(urls, s.config.BackupTo)
	}
	if r.Source == recovery.Bucket {
		urls = append(urls, r.From)
	}
	for _, url := range slices.Compact(urls) {
		b, err := bucket.Open(url, bucket.Options{Recipients: s.config.BackupRecipients,
			MetadataCredentials: s.config.BackupMetadataCredentials, ResumeTimeout: 5 * time.Second})
		if err != nil {
			return fmt.Errorf("open the bucket for the recovery: %w", err)
		}
		context.AfterFunc(s.ctx, func() { _ = b.Close() }) // that only cancels its calls
		ports.Buckets = append(ports.Buckets, b)
	}
	if r.Source != recovery.Survivors {
		ports.Backup = r.OpenBackup(s.ctx)
	}
	return s.startup.Recover(r.Setting, ports)
}

// checkRound implements boot.RecoveryPorts.Check. A stop cancels the requests of a round. Its peers
// then seem silent, and the founder would commit without the pledges of unlisted ones.
func (s *recoveryStage) checkRound(responses []*recovery.Response) (err error) {
	if check := s.options.Recovery.Check; check != nil {
		err = check(responses)
	}
	return cmp.Or(err, s.ctx.Err())
}

// ServeHTTP serves the peer URLs.
func (s *recoveryStage) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p := s.published.Load()
	if r.URL.Path != recovery.Path || r.Header.Get("Origin") != "" || p.report == nil {
		http.Error(w, "this member is "+p.reason, http.StatusServiceUnavailable)
		return
	}
	serveReport(w, p.report)
}

func serveReport(w http.ResponseWriter, report *recovery.Report) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(report) // the peer has gone
}

// maxReportBytes is far above a report with one term for each entry of a WAL.
const maxReportBytes = 64 << 20

func (s *recoveryStage) fetchReport(url string) (*recovery.Report, error) {
	ctx, cancel := context.WithTimeout(s.ctx, transport.DialTimeoutFor(s.config.ElectionTimeout))
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://peer"+recovery.Path, nil)
	if err != nil {
		return nil, err
	}
	resp, err := s.transport.PeerRoundTrip(url, req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	report := &recovery.Report{}
	switch resp.StatusCode {
	case http.StatusNotFound:
		return report, nil
	case http.StatusOK:
		return report, json.NewDecoder(io.LimitReader(resp.Body, maxReportBytes)).Decode(report)
	}
	text, _ := io.ReadAll(io.LimitReader(resp.Body, 200))
	return nil, fmt.Errorf("%s: %q", resp.Status, text)
}

func (s *recoveryStage) close() error {
	if s.standIn != nil {
		s.standIn.Close()
		_ = s.transport.Close(cancelledContext()) // it has no messages to flush
	}
	return s.instance.close(cancelledContext())
}
