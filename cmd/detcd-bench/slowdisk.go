package main

import (
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// slowFsyncDelay is added to each fsync of the slow member.
const slowFsyncDelay = 300 * time.Millisecond

// slowDiskLoad measures the latency at a member whose disk is slow, while the other two are
// healthy. One client puts there and another one gets, each in a closed loop.
type slowDiskLoad struct {
	// onLeader makes the slow member the leader.
	onLeader  bool
	keys      keySpec
	measure   time.Duration
	numRounds int
}

// slowDiskPause separates a client's calls, so that the slow disk can sustain the write rate.
const slowDiskPause = 10 * time.Millisecond

func (slowDiskLoad) kind() string              { return "slowdisk" }
func (l slowDiskLoad) duration() time.Duration { return l.measure }
func (l slowDiskLoad) rounds() int             { return l.numRounds }
func (slowDiskLoad) conditions() conditions {
	return conditions{tls: true, slowFsyncDelay: slowFsyncDelay}
}

func (l slowDiskLoad) label() string {
	return fmt.Sprintf("%s, fsync +%v%s", l.role(), slowFsyncDelay, l.keys.values.suffix())
}

func (l slowDiskLoad) role() string {
	if l.onLeader {
		return "leader"
	}
	return "follower"
}

func (l slowDiskLoad) prepare(ctx context.Context, c *cluster) error {
	return c.preload(ctx, l.keys)
}

func (l slowDiskLoad) run(ctx context.Context, c *cluster, started func()) ([]figure, error) {
	leader := slowMember
	if !l.onLeader {
		leader++
	}
	if err := c.moveLeader(ctx, leader); err != nil {
		return nil, err
	}
	started()
	measure := func(o op) (result, error) {
		calls := load{op: o, clients: 1, conns: 1, keys: l.keys, pause: slowDiskPause,
			warmUp: 2 * slowFsyncDelay, measure: l.measure}
		return calls.runWithoutErrors(ctx, dialClientV3(c.tls), c.tlsAddrs[slowMember:][:1], c.sample)
	}
	var gets result
	getsDone := make(chan error)
	go func() {
		var err error
		gets, err = measure(opLinearizable)
		getsDone <- err
	}()
	puts, err := measure(opPut)
	if getErr := <-getsDone; err == nil {
		err = getErr
	}
	if err != nil {
		return nil, err
	}
	if err := c.awaitLeader(ctx); err != nil || c.leader != leader {
		return nil, fmt.Errorf("the leader has changed during the round (error: %v)", err)
	}
	return []figure{
		timeFigure("put p50", puts.p50, "put p50"), timeFigure("put p99", puts.p99, ""),
		timeFigure("get p50", gets.p50, "get p50"), timeFigure("get p99", gets.p99, ""),
	}, nil
}

// moveLeader makes a member the leader. It retries, as a slow member may miss a transfer's timeout.
func (c *cluster) moveLeader(ctx context.Context, to int) (err error) {
	const attempts = 5
	for range attempts {
		if err := c.awaitLeader(ctx); err != nil || c.leader == to {
			return err
		}
		err = c.requestMoveLeader(ctx, to)
	}
	return fmt.Errorf("member %d does not become the leader (last error: %v)", to, err)
}

func (c *cluster) requestMoveLeader(ctx context.Context, to int) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	var clients []pb.MaintenanceClient
	for _, i := range []int{to, c.leader} {
		conn, err := connect(c.addrs[i])
		if err != nil {
			return err
		}
		defer conn.Close()
		clients = append(clients, pb.NewMaintenanceClient(conn))
	}
	target, err := clients[0].Status(ctx, &pb.StatusRequest{})
	if err == nil {
		_, err = clients[1].MoveLeader(ctx, &pb.MoveLeaderRequest{TargetID: target.Header.MemberId})
	}
	return err
}
