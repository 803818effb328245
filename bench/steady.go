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
// all its figures, to show what grows or slows down over time.
type steadyLoad struct {
	rate, keys, valueBytes int
	measure                time.Duration // of a round
}

const (
	steadyRate    = 2000 // calls per second
	steadyWorkers = 300  // calls that may wait at once
	steadyConns   = 12   // to each member
	steadyWatches = 12   // each on a stream of its own, over all keys
	steadyTTL     = 60   // seconds that a lease lives which nobody revokes
)

func (steadyLoad) kind() string           { return "steady" }
func (l steadyLoad) lasts() time.Duration { return l.measure }
func (l steadyLoad) load() string         { return fmt.Sprintf("%d keys, %d calls/s", l.keys, l.rate) }

func (l steadyLoad) prepare(ctx context.Context, c *cluster) error {
	return c.preload(ctx, keys{space: l.keys, valueBytes: l.valueBytes})
}

// steadyRound is what one round has measured.
type steadyRound struct {
	load          steadyLoad
	conns         []*grpc.ClientConn
	writes, reads histogram
	events        atomic.Int64
	seen          [steadyWatches]atomic.Int64 // the newest revision of each watch
	first         atomic.Pointer[error]
}

func (m *steadyRound) failed(err error) { m.first.CompareAndSwap(nil, &err) }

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
	answer, err := pb.NewKVClient(m.conns[0]).Range(ctx, &pb.RangeRequest{Key: []byte{0}, CountOnly: true})
	if err != nil {
		return nil, err
	}
	begunAt := answer.Header.Revision
	watchCtx, endWatches := context.WithCancel(ctx)
	defer endWatches()
	var watches, workers sync.WaitGroup
	for i := range steadyWatches {
		watches.Go(func() {
			if err := m.watch(watchCtx, m.conns[i], begunAt+1, &m.seen[i]); err != nil && watchCtx.Err() == nil {
				m.failed(fmt.Errorf("watch: %w", err))
			}
		})
	}
	started()
	cpu, _, err := c.usage()
	if err != nil {
		return nil, err
	}
	begin, end := time.Now(), time.Now().Add(l.measure)
	interval := time.Second * steadyWorkers / time.Duration(l.rate)
	for n := range steadyWorkers {
		workers.Go(func() {
			kv, lease := pb.NewKVClient(m.conns[n%len(m.conns)]), pb.NewLeaseClient(m.conns[n%len(m.conns)])
			for at := begin.Add(interval * time.Duration(n) / steadyWorkers); at.Before(end) && ctx.Err() == nil; at = at.Add(interval) {
				sleep(ctx, time.Until(at))
				if err := m.call(ctx, kv, lease, at); err != nil {
					m.failed(err)
					return
				}
			}
		})
	}
	// What was before this round is compacted while it goes on.
	sleep(ctx, l.measure/4)
	if _, err := pb.NewKVClient(m.conns[0]).Compact(ctx, &pb.CompactionRequest{Revision: begunAt, Physical: true}); err != nil {
		m.failed(fmt.Errorf("compaction: %w", err))
	}
	workers.Wait()
	elapsed := time.Since(begin)
	if err := m.awaitWatches(ctx); err != nil {
		m.failed(err)
	}
	endWatches()
	watches.Wait()
	if err := m.first.Load(); err != nil {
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
		cpuFigure("CPU/call", cpuAfter-cpu, m.writes.total()+m.reads.total(), ""),
		bytesFigure("RSS", rss, ""),
	}, nil
}

// call makes one call, or, for a lease, those that belong together. The first counts from when it was due: a server that makes callers wait does not get fewer of them.
func (m *steadyRound) call(ctx context.Context, kv pb.KVClient, lease pb.LeaseClient, due time.Time) error {
	key, value := keyAt(rand.IntN(m.load.keys)), make([]byte, m.load.valueBytes)
	counted := func(h *histogram, err error) error {
		h.record(time.Since(due))
		due = time.Now()
		return err
	}
	switch n := rand.IntN(100); {
	case n < 60:
		fillValue(value)
		_, err := kv.Put(ctx, &pb.PutRequest{Key: key, Value: value})
		return counted(&m.writes, err)
	case n < 70:
		_, err := kv.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: key})
		return counted(&m.writes, err)
	case n < 95:
		_, err := kv.Range(ctx, &pb.RangeRequest{Key: key})
		return counted(&m.reads, err)
	}
	granted, err := lease.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: steadyTTL})
	if err = counted(&m.writes, err); err != nil {
		return fmt.Errorf("grant: %w", err)
	}
	_, err = kv.Put(ctx, &pb.PutRequest{Key: fmt.Appendf(nil, "leased/%d", granted.ID), Value: value, Lease: granted.ID})
	if err = counted(&m.writes, err); err != nil {
		return fmt.Errorf("put with a lease: %w", err)
	}
	if rand.IntN(2) == 0 {
		return nil // it expires
	}
	_, err = lease.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: granted.ID})
	return counted(&m.writes, err)
}

// awaitWatches waits until each watch has seen the revision that is the newest now.
func (m *steadyRound) awaitWatches(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	answer, err := pb.NewKVClient(m.conns[0]).Range(ctx, &pb.RangeRequest{Key: []byte{0}, CountOnly: true})
	if err != nil {
		return err
	}
	for i := range m.seen {
		for m.seen[i].Load() < answer.Header.Revision {
			if m.first.Load() != nil {
				return nil // a watch has ended, and said why
			}
			if sleep(ctx, 10*time.Millisecond); ctx.Err() != nil {
				return fmt.Errorf("a watch is at revision %d, and misses those to %d", m.seen[i].Load(), answer.Header.Revision)
			}
		}
	}
	return nil
}

// watch reads all events from a revision on, until ctx is done, and checks that no revision is left out: each has an event.
func (m *steadyRound) watch(ctx context.Context, conn *grpc.ClientConn, from int64, seen *atomic.Int64) error {
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	if err != nil {
		return err
	}
	create := &pb.WatchCreateRequest{Key: []byte{0}, RangeEnd: []byte{0}, StartRevision: from}
	if err := stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}); err != nil {
		return err
	}
	for last := from - 1; ; {
		answer, err := stream.Recv()
		if err != nil {
			return err
		}
		if answer.Canceled {
			return errors.New("canceled: " + answer.CancelReason)
		}
		for _, e := range answer.Events {
			if at := e.Kv.ModRevision; at != last && at != last+1 {
				return fmt.Errorf("an event of revision %d after one of %d", at, last)
			}
			last = e.Kv.ModRevision
		}
		seen.Store(last)
		m.events.Add(int64(len(answer.Events)))
	}
}
