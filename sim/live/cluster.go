// Package live runs a simulated cluster in step with package time, and serves real clients. It is
// the engine of sim/detcdtest and of "detcd-sim serve".
//
// The same code runs in a synctest bubble, under a WebAssembly host with a virtual clock, and in
// real time. A client's bytes go through the packages of node/api to the members of
// sim/cluster. The simulator's invariants are not checked here.
//
// Concurrency: any goroutine may call the exported methods. One mutex guards the whole simulation.
// It is never held while waiting, as that would stop a bubble's clock.
package live

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/setup"
	"github.com/detcd/detcd/sim/world/prng"
)

// etcd's default timing.
const (
	heartbeatInterval = 100 * time.Millisecond
	electionTicks     = 10
	electionTimeout   = electionTicks * heartbeatInterval
	requestTimeout    = 5*time.Second + 2*electionTimeout
)

const (
	maxMembers = 9
	// readyTimeout bounds a wait for a leader, or for all members.
	readyTimeout = 30 * time.Second
	pollInterval = 10 * time.Millisecond
)

// ErrClosed is returned once the cluster has stopped.
var ErrClosed = errors.New("the cluster is closed")

// Config configures a cluster.
type Config struct {
	Seed    uint64
	Members int
	// Observe receives each event. It runs under the cluster's lock, and must not call the cluster.
	Observe func(Event)
	// Select, unless nil, is given each group of faults that InjectFaults draws together, and
	// returns those to inject. Faults are numbered from 1, and keep their times and targets.
	Select func(numbers []int) []int
	// HTTP1 serves a connection to a loopback port that does not start with HTTP/2. member is a
	// connection to that port's member. Both are closed when it returns. Nil refuses such clients.
	HTTP1 func(client, member net.Conn)
}

// Cluster is a simulated cluster.
type Cluster struct {
	config Config
	// startTime is when New returned, and worldStart the world's time then.
	startTime  time.Time
	worldStart time.Duration
	elapsed    atomic.Int64
	drawn      atomic.Int64 // the number of the last fault: see Config.Select
	done       chan struct{}

	mu    sync.Mutex
	sim   *cluster.Cluster
	timer *time.Timer
	// closing refuses connections, and stopped ends the simulation.
	closing, stopped bool
	lastAbort        time.Duration // see conn.abort
	latencyFaults    int           // the number of active calls of slowNetwork
	// hosts are sorted by name, so that the order of goroutines does not change a schedule.
	hosts   []*Host
	closers []io.Closer
	leases  leaseTracker
	// The schedule has its own stream, so that it does not depend on the clients' calls.
	scheduleRand, errorRand *prng.Source
}

// New starts a cluster, and returns once all members serve.
func New(config Config) (*Cluster, error) {
	if config.Members < 1 || config.Members > maxMembers {
		return nil, fmt.Errorf("a cluster has 1 to %d members, not %d", maxMembers, config.Members)
	}
	c := &Cluster{
		config: config, done: make(chan struct{}), timer: time.NewTimer(0),
		sim:          cluster.NewUnseeded(newSetup(config), nil),
		scheduleRand: prng.New(config.Seed, "schedule"), errorRand: prng.New(config.Seed, "errors"),
	}
	c.sim.Manual = true
	c.sim.World.SteadyDisks(true)
	on := &c.sim.On
	on.Started.Add(c.startServer)
	on.TurnEnded.Add(func(p *cluster.Process) bool { return serverOf(p).runCalls() })
	on.RoleChanged.Add(func(p *cluster.Process, s core.RaftState) {
		serverOf(p).setLeader(s.Leader)
	})
	c.sim.Guarded(c.bootstrap)
	if c.sim.Failure != nil {
		c.stop()
		return nil, c.Close()
	}
	c.startTime, c.worldStart = time.Now(), c.sim.World.Now()
	c.emit(ClusterEvent, "%s is the leader", c.leader().Name)
	on.Elected.Add(func(p *cluster.Process) { c.emit(ClusterEvent, "%s is elected", p.Replica.Name) })
	go c.run()
	return c, nil
}

// bootstrap starts the members without waiting for the clock. The first election is random, as Raft
// draws from crypto/rand. So that runs of a seed start alike, the member that the seed chooses then
// becomes leader, and the bootstrap ends on a full second.
func (c *Cluster) bootstrap() {
	c.sim.AddReplicas()
	for _, replica := range c.sim.Replicas {
		replica.StartAfter(replica.Stagger(heartbeatInterval))
	}
	chosen := c.sim.Replicas[c.scheduleRand.Intn(len(c.sim.Replicas))]
	for now := heartbeatInterval; now < readyTimeout; now += heartbeatInterval {
		c.sim.Advance(now, nil)
		switch leader := c.leader(); {
		case !c.healthy():
		case leader != chosen:
			serverOf(leader.Process).Turn(func(m call.Replica) {
				handOver := call.Need{Kind: call.TransferLeadership, Member: chosen.Peer.ID}
				call.NewSubmitter(func(call.Result) {}).Submit(m, handOver) // repeated if it fails
			})
		case now%time.Second == 0:
			return
		}
	}
	c.sim.Failf("liveness", "the cluster did not bootstrap within %v", readyTimeout)
}

// newSetup has production's defaults, except for small WAL segments, which are in memory here.
// Members do not notice that a peer's process has exited, so a failover takes an election timeout,
// as in etcd.
func newSetup(config Config) setup.Setup {
	const us = time.Microsecond
	s := setup.Plain()
	s.Seed = config.Seed
	s.Members = config.Members
	s.Publishing = true
	s.Drift = make([]int64, s.Members)
	s.Fair.MinDelay = 200 * us
	s.Fair.MaxDelay = 1000 * us
	s.Fair.BulkBytesPerSecond = 100 << 20
	s.MinDiskLatency = 500 * us
	s.MaxDiskLatency = 2000 * us
	s.Node = core.Config{TickInterval: heartbeatInterval, ElectionTicks: electionTicks,
		RequestTimeout: requestTimeout, SegmentBytes: 256 << 10}
	return s
}

// run wakes the simulation for its next event.
func (c *Cluster) run() {
	for {
		select {
		case <-c.timer.C:
			c.do(func() {})
		case <-c.done:
			return
		}
	}
}

// do advances the simulation to the present, and calls fn under the lock. It reports false if the
// cluster has stopped.
func (c *Cluster) do(fn func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopped {
		return false
	}
	now, w := time.Since(c.startTime), c.sim.World
	c.elapsed.Store(int64(now))
	c.sim.Guarded(func() {
		for c.sim.Failure == nil && w.Step(c.worldStart+now) {
		}
		fn()
	})
	if c.sim.Failure != nil {
		c.stop()
		return false
	}
	wait := time.Second // keeps Elapsed moving while all members are down
	if next, ok := w.Next(); ok {
		wait = min(wait, next-c.worldStart-time.Since(c.startTime))
	}
	c.timer.Reset(wait)
	return true
}

// await polls a condition, which runs under the lock.
func (c *Cluster) await(ctx context.Context, description string, condition func() bool) error {
	for deadline := time.Now().Add(readyTimeout); time.Now().Before(deadline); {
		ok := false
		c.do(func() { ok = condition() })
		if ok {
			return nil
		}
		if err := c.sleep(ctx, pollInterval); err != nil {
			return err
		}
	}
	return fmt.Errorf("waited %v for %s", readyTimeout, description)
}

func (c *Cluster) sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-c.done:
		return ErrClosed
	}
}

// awaitAborts waits until clients have noticed their aborted connections.
func (c *Cluster) awaitAborts() { _ = c.sleep(context.Background(), time.Millisecond) }

// Elapsed returns how far the simulation has advanced. It takes no lock and reads no clock, so it
// can be called from outside a bubble.
func (c *Cluster) Elapsed() time.Duration { return time.Duration(c.elapsed.Load()) }

// Fingerprint returns a hash of all events so far, including the bytes that clients exchanged.
func (c *Cluster) Fingerprint() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sim.World.Fingerprint()
}

// Done is closed when the cluster stops: by Close, or because a member failed.
func (c *Cluster) Done() <-chan struct{} { return c.done }

// Close stops the cluster, its listeners and its connections. An error reports a failed member.
func (c *Cluster) Close() error {
	c.do(func() {
		c.closing = true
		for _, h := range c.hosts {
			h.abortAll()
		}
	})
	c.awaitAborts()
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.stopped {
		c.stop()
	}
	if f := c.sim.Failure; f != nil {
		return fmt.Errorf("the simulated cluster failed, which is a bug in detcd and not in your "+
			"program. Please report it: %s: %s", f.Invariant, f)
	}
	return nil
}

func (c *Cluster) stop() {
	c.stopped = true
	c.timer.Stop()
	close(c.done)
	for _, closer := range c.closers {
		_ = closer.Close() // a listener, which holds no data
	}
	for _, h := range c.hosts {
		for _, co := range h.conns {
			co.closeClient(io.EOF)
		}
	}
	c.sim.Close()
}
