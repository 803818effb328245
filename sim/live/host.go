package live

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world/prng"
)

// Host is a machine on which clients run. Its connections fail together.
type Host struct {
	cluster *Cluster
	name    string

	// The cluster's lock guards the rest.
	endpoints   []string // one for each member
	listening   bool
	conns       []*conn
	partitioned bool
	held        []func() // packets that a partition delays, as TCP would retransmit them
	hooks       []*hook
	flaky       bool // any call may fail
	programs    []*program
	crashed     bool
	maxLatency  time.Duration
	latencyRand *prng.Source
}

// Host returns the host of that name, and adds it if it is new.
func (c *Cluster) Host(name string) *Host {
	c.mu.Lock()
	defer c.mu.Unlock()
	i, found := c.findHost(name)
	if !found {
		h := &Host{cluster: c, name: name, latencyRand: prng.New(c.config.Seed, "latency "+name)}
		h.maxLatency = maxLatencies[h.latencyRand.Intn(len(maxLatencies))]
		if c.latencyFaults > 0 && !c.stopped {
			h.emitLatency()
		}
		for _, s := range c.sim.Replicas {
			h.endpoints = append(h.endpoints, s.Name+".invalid:2379")
		}
		c.hosts = slices.Insert(c.hosts, i, h)
	}
	return c.hosts[i]
}

func (c *Cluster) findHost(name string) (index int, found bool) {
	return slices.BinarySearchFunc(c.hosts, name,
		func(h *Host, name string) int { return strings.Compare(h.name, name) })
}

// Endpoints returns the address of each member. Before Listen, only Dial can reach them.
func (h *Host) Endpoints() []string {
	h.cluster.mu.Lock()
	defer h.cluster.mu.Unlock()
	return slices.Clone(h.endpoints)
}

// Dial connects to one of Endpoints. It blocks while the host is partitioned.
func (h *Host) Dial(ctx context.Context, address string) (net.Conn, error) {
	endpoints := h.Endpoints()
	member := slices.Index(endpoints, address)
	if member < 0 {
		return nil, fmt.Errorf("dial %s: not a member; the endpoints are %v", address, endpoints)
	}
	co, err := h.dial(ctx, h.cluster.sim.Replicas[member])
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: addr(address), Err: err}
	}
	return co, nil
}

func (h *Host) dial(ctx context.Context, member *cluster.Replica) (net.Conn, error) {
	var co *conn
	accepted := make(chan bool, 1)
	if !h.cluster.do(func() { co = h.connect(member, accepted) }) {
		return nil, ErrClosed
	}
	err := error(syscall.ECONNREFUSED)
	select {
	case ok := <-accepted:
		if ok {
			return co, nil
		}
	case <-ctx.Done():
		err = ctx.Err()
	case <-h.cluster.done:
		err = ErrClosed
	}
	_ = co.Close() // never fails
	return nil, err
}

func (h *Host) partition() {
	h.cluster.emit(FaultEvent, "partition %s from the cluster", h.name)
	h.partitioned = true
}

// disconnect breaks all connections at both ends, as a TCP timeout does. Data in flight is lost.
func (h *Host) disconnect() {
	h.cluster.emit(FaultEvent, "break the connections of %s", h.name)
	h.abortAll()
}

func (h *Host) abortAll() {
	for _, co := range h.conns {
		co.abort()
	}
}

func (h *Host) heal() {
	held := h.held
	h.partitioned = false
	h.held = nil
	h.flaky = false
	h.hooks = slices.DeleteFunc(h.hooks, func(k *hook) bool { return k.fault != "" })
	for _, arrive := range held {
		arrive()
	}
	h.reboot()
}
