package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// leaseLoad grants many leases once, and renews them on streams. Each stream cycles through its own
// leases. Renewals are pipelined, as the stock client also sends them without waiting for
// responses.
type leaseLoad struct {
	leases, streams int
	pipeline        int
	warmUp, measure time.Duration
}

const (
	methodLeaseGrant     = "/etcdserverpb.Lease/LeaseGrant"
	methodLeaseKeepAlive = "/etcdserverpb.Lease/LeaseKeepAlive"
	// leaseTTL is long enough that no lease expires during a run.
	leaseTTL     = 7200
	firstLeaseID = int64(1) << 40
	// Leases are granted with as many clients and connections as the larger default callsLoad.
	grantClients, grantConns = 1000, 100
)

func (leaseLoad) kind() string              { return "lease" }
func (l leaseLoad) duration() time.Duration { return l.warmUp + l.measure }
func (l leaseLoad) label() string {
	return fmt.Sprintf("%d leases/%d streams, %d in flight each", l.leases, l.streams, l.pipeline)
}

func (l leaseLoad) prepare(ctx context.Context, c *cluster) error {
	if err := l.grant(ctx, c.addrs); err != nil {
		return fmt.Errorf("grant: %w", err)
	}
	return nil
}

// grant grants all leases concurrently.
func (l leaseLoad) grant(ctx context.Context, addrs []string) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	conns := min(grantConns, l.leases)
	perConn := min(grantClients/conns, (l.leases+conns-1)/conns)
	var next atomic.Int64
	var wg sync.WaitGroup
	errs := make(chan error, conns*perConn)
	for i := range conns {
		conn, err := dialRaw(ctx, addrs[i%len(addrs)], perConn)
		if err != nil {
			return err
		}
		defer conn.close()
		for client := range perConn {
			wg.Go(func() {
				for n := next.Add(1) - 1; n < int64(l.leases); n = next.Add(1) - 1 {
					request, err := proto.Marshal(&pb.LeaseGrantRequest{ID: firstLeaseID + n, TTL: leaseTTL})
					if err == nil {
						_, err = conn.call(ctx, client, methodLeaseGrant, request)
					}
					if err != nil {
						errs <- err
						return
					}
				}
			})
		}
	}
	wg.Wait()
	select {
	case err := <-errs:
		return err
	default:
		return nil
	}
}

func (l leaseLoad) run(ctx context.Context, c *cluster, started func()) ([]figure, error) {
	return l.runOn(ctx, c.addrs, c, started)
}

func (l leaseLoad) runOn(ctx context.Context, addrs []string, m meter, started func()) ([]figure, error) {
	peak := startPeakMeter(m)
	defer peak.stop()
	ctx, cancel := context.WithTimeout(ctx, l.duration()+20*time.Second)
	defer cancel()
	started()
	var phase atomic.Int32
	var streams []*keepAliveStream
	defer func() {
		for _, s := range streams {
			s.raw.close()
		}
	}()
	perStream := l.leases / l.streams
	for i := range l.streams {
		s := &keepAliveStream{phase: &phase, firstID: firstLeaseID + int64(i*perStream), sentAt: make([]time.Time, perStream)}
		if err := s.open(ctx, addrs[i%len(addrs)], l.pipeline); err != nil {
			return nil, err
		}
		streams = append(streams, s)
	}
	sleep(ctx, l.warmUp)
	serverBefore, clientBefore, err := cpuTimes(m)
	if err != nil {
		return nil, err
	}
	begin := time.Now()
	phase.Store(measuring)
	sleep(ctx, l.measure)
	phase.Store(stopping)
	elapsed := time.Since(begin)
	serverAfter, clientAfter, err := cpuTimes(m)
	if err != nil {
		return nil, err
	}
	var latency histogram
	for _, s := range streams {
		<-s.raw.done
		if s.err() != nil {
			return nil, fmt.Errorf("keep alive: %w", s.err())
		}
		latency.add(&s.latency)
	}
	rss, err := peak.stop()
	if err != nil {
		return nil, err
	}
	n := latency.total()
	if n == 0 {
		return nil, fmt.Errorf("no renewal within %v", l.measure)
	}
	return []figure{
		countFigure("keepalives/s", float64(n)/elapsed.Seconds(), "keepalives/s"),
		timeFigure("p50", latency.quantile(0.5), ""),
		timeFigure("p99", latency.quantile(0.99), ""),
		cpuFigure("server CPU/keepalive", serverAfter-serverBefore, n, "CPU/keepalive"),
		cpuFigure("client CPU/keepalive", clientAfter-clientBefore, n, ""),
		bytesFigure("peak RSS", rss, "RSS"),
	}, nil
}

// keepAliveStream renews its leases round-robin. It checks that each response matches a renewal in
// flight, and has the full TTL.
type keepAliveStream struct {
	raw     *rawStream
	phase   *atomic.Int32
	firstID int64 // the other lease ids are consecutive

	mu       sync.Mutex  // held by open until the stream is set up
	sentAt   []time.Time // by lease; zero if no renewal is in flight
	next     int
	inFlight int
	// request is a reused encoding buffer.
	request  []byte
	latency  histogram
	checkErr error
}

func (s *keepAliveStream) open(ctx context.Context, addr string, pipeline int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	raw, err := dialStream(ctx, addr, methodLeaseKeepAlive, nil, s.handleResponse)
	if err != nil {
		return err
	}
	s.raw = raw
	for range pipeline {
		s.renew(time.Now())
	}
	return raw.flush()
}

// renew sends the next lease's renewal. Caller holds mu.
func (s *keepAliveStream) renew(now time.Time) {
	id := s.firstID + int64(s.next)
	s.sentAt[s.next] = now
	s.next = (s.next + 1) % len(s.sentAt)
	s.inFlight++
	s.request = appendKeepAlive(s.request[:0], id)
	s.raw.send(s.request)
}

func (s *keepAliveStream) handleResponse(message []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkAndRenew(message); err != nil {
		s.checkErr = err
		return err
	}
	return nil
}

func (s *keepAliveStream) checkAndRenew(message []byte) error {
	id, ttl, err := scanKeepAlive(message)
	if err != nil {
		return err
	}
	i := id - s.firstID
	if i < 0 || i >= int64(len(s.sentAt)) || s.sentAt[i].IsZero() {
		return fmt.Errorf("response for lease %x, which has no renewal in flight", id)
	}
	if ttl != leaseTTL {
		return fmt.Errorf("lease %x has %d seconds after its renewal, not %d", id, ttl, leaseTTL)
	}
	now := time.Now()
	phase := s.phase.Load()
	if phase == measuring {
		s.latency.record(now.Sub(s.sentAt[i]))
	}
	s.sentAt[i] = time.Time{}
	s.inFlight--
	if phase != stopping {
		s.renew(now)
		return nil
	}
	if s.inFlight == 0 {
		return s.raw.closeSend() // the server ends the stream, with status OK
	}
	return nil
}

// err returns the error of a finished stream.
func (s *keepAliveStream) err() error {
	if s.checkErr != nil {
		return s.checkErr
	}
	if s.raw.err == nil && s.inFlight > 0 {
		return errors.New("the server ended the stream before all responses")
	}
	return s.raw.err
}
