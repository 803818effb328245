package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

// failoverLoad takes the leader away, once a round, and measures how long nobody can write.
type failoverLoad struct {
	times int
	// still: the leader's process is stopped where it is (SIGSTOP), so that its connections stay open. Else it is killed.
	still bool
}

const (
	// failoverBound is how long a cluster may take to acknowledge a put again, after which the run has failed.
	failoverBound = 30 * time.Second
	// failoverPause is the time between two puts. Each has a goroutine of its own: stock etcd loses those that were on their way to the old leader, and answers them only
	// when their time is up.
	failoverPause = 5 * time.Millisecond
	// failoverSignal is how long a signal may take to reach the process. Until then the leader may acknowledge a put.
	failoverSignal = 50 * time.Millisecond
	// failoverSettle is how long a cluster has a leader before that is taken away.
	failoverSettle = 1500 * time.Millisecond
)

func (failoverLoad) kind() string         { return "failover" }
func (failoverLoad) lasts() time.Duration { return 2 * time.Second }
func (l failoverLoad) rounds() int        { return l.times }
func (l failoverLoad) load() string {
	if l.still {
		return fmt.Sprintf("leader stopped (SIGSTOP), %d times", l.times)
	}
	return fmt.Sprintf("leader killed, %d times", l.times)
}

func (failoverLoad) prepare(ctx context.Context, c *cluster) error {
	return c.preload(ctx, keys{space: 100, valueBytes: 100})
}

func (l failoverLoad) run(ctx context.Context, c *cluster, started func()) ([]figure, error) {
	// By chance, so that it happens anywhere between two heartbeats.
	sleep(ctx, failoverSettle+rand.N(200*time.Millisecond))
	if err := c.awaitLeader(ctx); err != nil {
		return nil, err
	}
	leader := c.leader
	var others []pb.KVClient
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
			return nil, fmt.Errorf("put before: %w", err)
		}
		others = append(others, kv)
	}
	started()
	begin := time.Now()
	restore, err := l.takeAway(c, leader)
	if err != nil {
		return nil, err
	}
	took, err := firstPut(ctx, others, begin)
	if restoreErr := restore(); err == nil {
		err = restoreErr
	}
	if err != nil {
		return nil, err
	}
	return []figure{timeFigure("until the next put", took, "time")}, nil
}

// takeAway ends the leader's part; restore gives the member back.
func (l failoverLoad) takeAway(c *cluster, leader int) (restore func() error, err error) {
	if l.still {
		resume, err := c.hold(leader)
		time.Sleep(failoverSignal)
		return func() error { resume(); return nil }, err
	}
	if err := c.procs[leader].Process.Kill(); err != nil {
		return nil, err
	}
	return func() error { return c.revive(leader) }, nil
}

// firstPut begins puts, at one member and the other in turn, until one of them is acknowledged. It returns when that was, from begin on.
func firstPut(ctx context.Context, members []pb.KVClient, begin time.Time) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, failoverBound)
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
		case took := <-acknowledged:
			return took, nil
		case <-ctx.Done():
			return 0, fmt.Errorf("no put was acknowledged within %v", failoverBound)
		case <-time.After(failoverPause):
		}
	}
}
