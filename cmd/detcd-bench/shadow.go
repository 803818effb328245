package main

import (
	"context"
	"fmt"
	"math"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

// shadowLoad compares puts on a source with a one-member shadow, and with a plain watcher. The
// source is stock etcd, or detcd with -etcd=none. The figures are the source's. Each round uses new
// servers, or one election would decide for all rounds whether the watched member is the leader.
type shadowLoad struct {
	callsLoad
	detcd string // the binary; set by start, as it may have to be built first
}

// consumer is a shadow, or a watcher of all keys.
type consumer struct {
	// revision returns the latest revision received.
	revision func(context.Context) (int64, error)
	stop     func()
	// shadow is nil for the watcher, whose CPU time counts as the client's.
	shadow *cluster
}

func (shadowLoad) kind() string { return "shadow" }

func (l shadowLoad) prepare(ctx context.Context, c *cluster) (err error) {
	if c.name == nameShadowed {
		c.consumer, err = startShadow(ctx, l.detcd, c)
	} else {
		c.consumer, err = startWatcher(ctx, c.addrs[0]) // a shadow also starts at this member
	}
	if err == nil {
		err = l.callsLoad.prepare(ctx, c)
	}
	if err != nil {
		return err
	}
	return c.awaitConsumer(ctx)
}

// run fails if the consumer does not catch up. A lagging consumer does some of its work after the
// round, which the catch-up figure shows.
func (l shadowLoad) run(ctx context.Context, c *cluster, started func()) ([]figure, error) {
	firstRevision, firstCPU, err := c.consumer.progress(ctx)
	if err != nil {
		return nil, err
	}
	figures, err := l.callsLoad.run(ctx, c, started)
	if err != nil {
		return nil, err
	}
	begin := time.Now()
	if err := c.awaitConsumer(ctx); err != nil {
		return nil, err
	}
	figures = append(figures, timeFigure("catch-up", time.Since(begin), ""))
	revision, cpu, err := c.consumer.progress(ctx)
	puts := uint64(revision - firstRevision)
	return append(figures, cpuFigure("shadow CPU/request", cpu-firstCPU, puts, "")), err
}

// progress returns the consumer's revision and, for a shadow, its CPU time so far.
func (c *consumer) progress(ctx context.Context) (revision int64, cpu time.Duration, err error) {
	if revision, err = c.revision(ctx); err == nil && c.shadow != nil {
		cpu, _, err = c.shadow.usage()
	}
	return revision, cpu, err
}

// awaitConsumer waits until the consumer reaches the cluster's revision.
func (c *cluster) awaitConsumer(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	head, err := revisionAt(ctx, c.addrs[c.leader])
	for revision := int64(0); err == nil; time.Sleep(5 * time.Millisecond) {
		if revision, err = c.consumer.revision(ctx); revision >= head {
			return nil
		} else if err == nil {
			err = ctx.Err()
		}
	}
	return fmt.Errorf("%s: the shadow or watcher did not reach revision %d: %w", c.name, head, err)
}

func revisionAt(ctx context.Context, addr string) (int64, error) {
	conn, err := connect(addr)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	s, err := pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
	return s.GetHeader().GetRevision(), err
}

func startShadow(ctx context.Context, detcd string, source *cluster) (*consumer, error) {
	flags := []string{"--follow=http://" + strings.Join(source.addrs, ",http://")}
	dir := filepath.Dir(source.logs[0])
	c, err := startCluster(ctx, "shadow", detcd, dir, 1, flags, conditions{})
	if err != nil {
		return nil, err
	}
	revision := func(ctx context.Context) (int64, error) { return revisionAt(ctx, c.addrs[0]) }
	return &consumer{revision, c.stop, c}, nil
}

// startWatcher watches all keys with the stock gRPC client, and decodes the events.
func startWatcher(ctx context.Context, addr string) (*consumer, error) {
	conn, err := connect(addr)
	if err != nil {
		return nil, err
	}
	stream, err := pb.NewWatchClient(conn).Watch(ctx, grpc.MaxCallRecvMsgSize(math.MaxInt32))
	if err == nil {
		err = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
			CreateRequest: &pb.WatchCreateRequest{Key: []byte{0}, RangeEnd: []byte{0}, StartRevision: 1}}})
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	var last atomic.Int64
	streamCtx, cancel := context.WithCancelCause(ctx)
	go func() {
		for {
			r, err := stream.Recv()
			if err != nil {
				cancel(err)
				return
			}
			if events := r.GetEvents(); len(events) > 0 {
				last.Store(events[len(events)-1].GetKv().GetModRevision())
			}
		}
	}()
	revision := func(context.Context) (int64, error) { return last.Load(), context.Cause(streamCtx) }
	return &consumer{revision, func() { conn.Close() }, nil}, nil
}
