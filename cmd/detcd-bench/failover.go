package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

// failoverLoad fails the leader once per round, and measures how long writes are unavailable.
type failoverLoad struct {
	numRounds int
	// freeze sends SIGSTOP instead of SIGKILL, so that the leader's connections stay open.
	freeze bool
}

const (
	// failoverTimeout is how long a cluster may take to acknowledge a put again.
	failoverTimeout = 30 * time.Second
	// failoverPutInterval is the time between two puts. Each has its own goroutine, as stock etcd
	// loses puts forwarded to the old leader, and fails them only at their timeout.
	failoverPutInterval = 5 * time.Millisecond
	// failoverSignalDelay is how long a signal may take to arrive. Until then the leader may
	// acknowledge a put.
	failoverSignalDelay = 50 * time.Millisecond
	// failoverSettle is the wait before the leader is failed.
	failoverSettle = 1500 * time.Millisecond
)

func (failoverLoad) kind() string            { return "failover" }
func (failoverLoad) duration() time.Duration { return 2 * time.Second }
func (l failoverLoad) rounds() int           { return l.numRounds }
func (l failoverLoad) label() string {
	if l.freeze {
		return fmt.Sprintf("leader stopped (SIGSTOP), %d times", l.numRounds)
	}
	return fmt.Sprintf("leader killed, %d times", l.numRounds)
}

func (failoverLoad) prepare(ctx context.Context, c *cluster) error {
	return c.preload(ctx, keySpec{space: 100, values: valueSpec{bytes: 100}})
}

func (l failoverLoad) run(ctx context.Context, c *cluster, started func()) ([]figure, error) {
	// The jitter lets the failure happen anywhere between two heartbeats.
	sleep(ctx, failoverSettle+rand.N(200*time.Millisecond))
	if err := c.awaitLeader(ctx); err != nil {
		return nil, err
	}
	leader := c.leader
	var followers []pb.KVClient
	for i, addr := range c.addrs {
		if i == leader {
			continue
		}
		conn, err := connect(addr)
		if err != nil {
			return nil, err
		}
		defer conn.Close()
		kv := pb.NewKVClient(conn)
		if _, err := kv.Put(ctx, &pb.PutRequest{Key: keyAt(0)}); err != nil {
			return nil, fmt.Errorf("put before the failover: %w", err)
		}
		followers = append(followers, kv)
	}
	started()
	begin := time.Now()
	restore, err := l.failLeader(c, leader)
	if err != nil {
		return nil, err
	}
	elapsed, err := timeToFirstPut(ctx, followers, begin)
	if restoreErr := restore(); err == nil {
		err = restoreErr
	}
	if err != nil {
		return nil, err
	}
	return []figure{timeFigure("failover time", elapsed, "time")}, nil
}

// failLeader kills or freezes the leader. restore restarts or resumes it.
func (l failoverLoad) failLeader(c *cluster, leader int) (restore func() error, err error) {
	if l.freeze {
		resume, err := c.freeze(leader)
		time.Sleep(failoverSignalDelay)
		return func() error { resume(); return nil }, err
	}
	if err := c.procs[leader].Process.Kill(); err != nil {
		return nil, err
	}
	return func() error { return c.restart(leader) }, nil
}

// timeToFirstPut sends puts to the members round-robin until one is acknowledged. It returns the
// time from begin until then.
func timeToFirstPut(ctx context.Context, members []pb.KVClient, begin time.Time) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, failoverTimeout)
	defer cancel()
	acknowledged := make(chan time.Duration, 1)
	for n := 0; ; n++ {
		go func() {
			if _, err := members[n%len(members)].Put(ctx, &pb.PutRequest{Key: keyAt(n % 100)}, grpc.WaitForReady(true)); err == nil {
				select {
				case acknowledged <- time.Since(begin):
				default:
				}
			}
		}()
		select {
		case elapsed := <-acknowledged:
			return elapsed, nil
		case <-ctx.Done():
			return 0, fmt.Errorf("no put was acknowledged within %v", failoverTimeout)
		case <-time.After(failoverPutInterval):
		}
	}
}
