package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

// steadyLoad is a mixed load at a fixed rate. All rounds run on the same servers, and each prints
// all its figures, to show growth or slowdown over time.
type steadyLoad struct {
	rate, keys int
	values     valueSpec
	measure    time.Duration // of a round
}

const (
	steadyRate    = 2000 // calls per second
	steadyWorkers = 300  // maximum calls in flight
	steadyConns   = 12   // to each member
	steadyWatches = 12   // each on a stream of its own, over all keys
	steadyTTL     = 60   // seconds
)

func (steadyLoad) kind() string              { return "steady" }
func (l steadyLoad) duration() time.Duration { return l.measure }
func (l steadyLoad) label() string {
	return fmt.Sprintf("%d keys, %d calls/s%s", l.keys, l.rate, l.values.suffix())
}

func (l steadyLoad) prepare(ctx context.Context, c *cluster) error {
	return c.preload(ctx, keySpec{space: l.keys, values: l.values})
}

// steadyRound holds the state and measurements of one round.
type steadyRound struct {
	load           steadyLoad
	conns          []*grpc.ClientConn
	writes, reads  histogram
	events         atomic.Int64
	watchRevisions [steadyWatches]atomic.Int64 // the newest revision of each watch
	firstErr       atomic.Pointer[error]
}

func (r *steadyRound) fail(err error) { r.firstErr.CompareAndSwap(nil, &err) }

func (l steadyLoad) run(ctx context.Context, c *cluster, started func()) ([]figure, error) {
	m := &steadyRound{load: l}
	for i := range steadyConns * len(c.addrs) {
		conn, err := connect(c.addrs[i%len(c.addrs)])
		if err != nil {
			return nil, err
		}
		defer conn.Close()
		m.conns = append(m.conns, conn)
	}
	resp, err := pb.NewKVClient(m.conns[0]).Range(ctx, &pb.RangeRequest{Key: []byte{0}, CountOnly: true})
	if err != nil {
		return nil, err
	}
	startRevision := resp.Header.Revision
	watchCtx, cancelWatches := context.WithCancel(ctx)
	defer cancelWatches()
	var watches, workers sync.WaitGroup
	for i := range steadyWatches {
		watches.Go(func() {
			if err := m.watch(watchCtx, m.conns[i], startRevision+1, &m.watchRevisions[i]); err != nil && watchCtx.Err() == nil {
				m.fail(fmt.Errorf("watch: %w", err))
			}
		})
	}
	started()
	cpuBefore, _, err := c.usage()
	if err != nil {
		return nil, err
	}
	begin, end := time.Now(), time.Now().Add(l.measure)
	interval := time.Second * steadyWorkers / time.Duration(l.rate)
	for n := range steadyWorkers {
		workers.Go(func() {
			kv, lease := pb.NewKVClient(m.conns[n%len(m.conns)]), pb.NewLeaseClient(m.conns[n%len(m.conns)])
			for due := begin.Add(interval * time.Duration(n) / steadyWorkers); due.Before(end) && ctx.Err() == nil; due = due.Add(interval) {
				sleep(ctx, time.Until(due))
				if err := m.call(ctx, kv, lease, due); err != nil {
					m.fail(err)
					return
				}
			}
		})
	}
	// Compact the earlier rounds' revisions while the load runs.
	sleep(ctx, l.measure/4)
	if _, err := pb.NewKVClient(m.conns[0]).Compact(ctx, &pb.CompactionRequest{Revision: startRevision, Physical: true}); err != nil {
		m.fail(fmt.Errorf("compaction: %w", err))
	}
	workers.Wait()
	elapsed := time.Since(begin)
	if err := m.awaitWatches(ctx); err != nil {
		m.fail(err)
	}
	cancelWatches()
	watches.Wait()
	if err := m.firstErr.Load(); err != nil {
		return nil, *err
	}
	cpuAfter, rss, err := c.usage()
	if err != nil {
		return nil, err
	}
	return []figure{
		countFigure("calls/s", float64(m.writes.total()+m.reads.total())/elapsed.Seconds(), ""),
		timeFigure("write p50", m.writes.quantile(0.5), ""),
		timeFigure("write p99", m.writes.quantile(0.99), ""),
		timeFigure("write p99.9", m.writes.quantile(0.999), ""),
		timeFigure("read p50", m.reads.quantile(0.5), ""),
		timeFigure("read p99", m.reads.quantile(0.99), ""),
		countFigure("events/s", float64(m.events.Load())/elapsed.Seconds(), ""),
		cpuFigure("CPU/call", cpuAfter-cpuBefore, m.writes.total()+m.reads.total(), ""),
		bytesFigure("RSS", rss, ""),
	}, nil
}

// call makes one random call, or a lease's sequence of calls. The first call's latency counts from
// due, to avoid coordinated omission.
func (r *steadyRound) call(ctx context.Context, kv pb.KVClient, lease pb.LeaseClient, due time.Time) error {
	key, value := keyAt(rand.IntN(r.load.keys)), r.load.values.next()
	record := func(h *histogram, err error) error {
		h.record(time.Since(due))
		due = time.Now()
		return err
	}
	switch n := rand.IntN(100); {
	case n < 60:
		_, err := kv.Put(ctx, &pb.PutRequest{Key: key, Value: value})
		return record(&r.writes, err)
	case n < 70:
		_, err := kv.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: key})
		return record(&r.writes, err)
	case n < 95:
		_, err := kv.Range(ctx, &pb.RangeRequest{Key: key})
		return record(&r.reads, err)
	}
	granted, err := lease.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: steadyTTL})
	if err = record(&r.writes, err); err != nil {
		return fmt.Errorf("grant: %w", err)
	}
	_, err = kv.Put(ctx, &pb.PutRequest{Key: fmt.Appendf(nil, "leased/%d", granted.ID), Value: value, Lease: granted.ID})
	if err = record(&r.writes, err); err != nil {
		return fmt.Errorf("put with a lease: %w", err)
	}
	if rand.IntN(2) == 0 {
		return nil // it expires
	}
	_, err = lease.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: granted.ID})
	return record(&r.writes, err)
}

// awaitWatches waits until each watch has reached the current revision.
func (r *steadyRound) awaitWatches(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	resp, err := pb.NewKVClient(r.conns[0]).Range(ctx, &pb.RangeRequest{Key: []byte{0}, CountOnly: true})
	if err != nil {
		return err
	}
	for i := range r.watchRevisions {
		for r.watchRevisions[i].Load() < resp.Header.Revision {
			if r.firstErr.Load() != nil {
				return nil // the failure is already recorded
			}
			sleep(ctx, 10*time.Millisecond)
			if ctx.Err() != nil {
				return fmt.Errorf("watch is at revision %d, want %d", r.watchRevisions[i].Load(), resp.Header.Revision)
			}
		}
	}
	return nil
}

// watch reads all events from a revision until ctx is done. Every revision has an event, so it
// checks that none is skipped.
func (r *steadyRound) watch(ctx context.Context, conn *grpc.ClientConn, from int64, lastRevision *atomic.Int64) error {
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	if err != nil {
		return err
	}
	create := &pb.WatchCreateRequest{Key: []byte{0}, RangeEnd: []byte{0}, StartRevision: from}
	if err := stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}); err != nil {
		return err
	}
	for last := from - 1; ; {
		resp, err := stream.Recv()
		if err != nil {
			return err
		}
		if resp.Canceled {
			return errors.New("canceled: " + resp.CancelReason)
		}
		for _, e := range resp.Events {
			if revision := e.Kv.ModRevision; revision != last && revision != last+1 {
				return fmt.Errorf("got an event of revision %d after revision %d", revision, last)
			}
			last = e.Kv.ModRevision
		}
		lastRevision.Store(last)
		r.events.Add(int64(len(resp.Events)))
	}
}
