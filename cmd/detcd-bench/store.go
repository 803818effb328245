package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

// storeLoad measures a store's memory, snapshot time and restart time after a kill.
type storeLoad struct {
	keys   int
	values valueSpec
	settle time.Duration // idle time before memory is read
}

func (storeLoad) kind() string            { return "store" }
func (storeLoad) standalone()             {}
func (storeLoad) duration() time.Duration { return 10 * time.Second }
func (storeLoad) rounds() int             { return 1 }
func (l storeLoad) label() string {
	return fmt.Sprintf("%d keys of %d bytes%s", l.keys, l.values.bytes, l.values.suffix())
}

// storeKey returns a key of 36 bytes, the length of a UUID string.
func storeKey(i int) []byte { return fmt.Appendf(nil, "/store/%029d", i) }

// prepare writes each key once, in scattered order.
func (l storeLoad) prepare(ctx context.Context, c *cluster) error {
	const (
		writers = 4
		scatter = 1_000_003 // a prime: i*scatter visits each key once
	)
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	conn, err := connect(c.addrs[0])
	if err != nil {
		return err
	}
	defer conn.Close()
	var errs [writers]error
	var wg sync.WaitGroup
	for w := range writers {
		wg.Go(func() {
			step := keysPerTxn(l.values.bytes)
			for first := w * step; first < l.keys && errs[w] == nil; first += writers * step {
				txn := &pb.TxnRequest{}
				for i := first; i < min(first+step, l.keys); i++ {
					value := l.values.next()
					txn.Success = append(txn.Success, putOp(storeKey(i*scatter%l.keys), value))
				}
				_, errs[w] = pb.NewKVClient(conn).Txn(ctx, txn)
			}
		})
	}
	wg.Wait()
	return cmp.Or(errs[:]...)
}

func (l storeLoad) run(ctx context.Context, c *cluster, started func()) ([]figure, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	sleep(ctx, l.settle)
	memory, err := settledMemory(ctx, c)
	if err != nil {
		return nil, err
	}
	started()
	backupTime, err := c.timeSnapshot(ctx)
	if err != nil {
		return nil, fmt.Errorf("backup: %w", err)
	}
	restartTime, err := c.timeRestart(ctx)
	if err != nil {
		return nil, err
	}
	return []figure{
		bytesFigure("RSS", memory, "RSS"),
		timeFigure("restart time", restartTime, "start"),
		timeFigure("backup", backupTime, "backup"),
	}, l.verify(ctx, c)
}

// verify checks that the server has all keys.
func (l storeLoad) verify(ctx context.Context, c *cluster) error {
	conn, err := connect(c.addrs[0])
	if err != nil {
		return err
	}
	defer conn.Close()
	request := &pb.RangeRequest{Key: storeKey(0), RangeEnd: storeKey(l.keys), CountOnly: true}
	resp, err := pb.NewKVClient(conn).Range(ctx, request)
	if err == nil && resp.Count != int64(l.keys) {
		err = fmt.Errorf("the server has %d of %d keys", resp.Count, l.keys)
	}
	return err
}

// timeSnapshot returns how long it takes to stream a whole snapshot.
func (c *cluster) timeSnapshot(ctx context.Context) (time.Duration, error) {
	conn, err := connect(c.addrs[0])
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	begin := time.Now()
	stream, err := pb.NewMaintenanceClient(conn).Snapshot(ctx, &pb.SnapshotRequest{}, grpc.MaxCallRecvMsgSize(1<<30))
	for err == nil {
		_, err = stream.Recv()
	}
	if !errors.Is(err, io.EOF) {
		return 0, err
	}
	return time.Since(begin), nil
}

// timeRestart kills the only member, and returns the time from its restart until it serves a
// linearizable read.
func (c *cluster) timeRestart(ctx context.Context) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	c.stop()
	begin := time.Now()
	if err := c.restart(0); err != nil {
		return 0, err
	}
	err := c.awaitRevision(ctx, &pb.RangeRequest{Key: storeKey(0)}, 1)
	return time.Since(begin), err
}

// awaitRevision waits until the first member, which may be starting, serves a request at a revision
// or later.
func (c *cluster) awaitRevision(ctx context.Context, request *pb.RangeRequest, revision int64) error {
	conn, err := connect(c.addrs[0])
	if err != nil {
		return err
	}
	defer conn.Close()
	for {
		attemptCtx, cancel := context.WithTimeout(ctx, time.Second)
		response, err := pb.NewKVClient(conn).Range(attemptCtx, request)
		cancel()
		if response.GetHeader().GetRevision() >= revision {
			return nil
		}
		conn.ResetConnectBackoff()
		select {
		case exit := <-c.exited[0]:
			return fmt.Errorf("%s has exited: %v\n%s", c.name, exit, tail(c.logs[0]))
		case <-ctx.Done():
			return fmt.Errorf("%s does not serve revision %d (error: %v)\n%s",
				c.name, revision, err, tail(c.logs[0]))
		case <-time.After(10 * time.Millisecond):
		}
	}
}
