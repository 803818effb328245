//go:build !wasm || detcd_replay

package detcdtest

import (
	"context"
	"net"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/detcd/detcd/sim/live"
)

// Host is a machine that runs one instance of the program. A fault of a host affects all its
// clients, and lasts until [Host.Heal] or [Cluster.Heal].
type Host struct {
	cluster *Cluster
	live    *live.Host
	name    string
}

// Host returns the host of that name, and adds it if it is new.
func (c *Cluster) Host(name string) *Host {
	c.t.Helper()
	h := &Host{c, c.live.Host(name), name}
	if c.listens {
		c.check(h.live.Listen(0))
	}
	return h
}

// Client returns a new etcd client for the given members, or else for all. It is closed when the
// test ends, and not by a crash: see [Host.Go].
func (h *Host) Client(members ...*Member) *clientv3.Client {
	c := h.cluster
	c.t.Helper()
	client, err := clientv3.New(h.Config(members...))
	c.check(err)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clients = append(c.clients, client)
	return client
}

// Config returns the configuration of such a client, for a program that creates its own. Under
// [Run], keep its DialOptions, or use [Host.Dial].
func (h *Host) Config(members ...*Member) clientv3.Config {
	config := clientv3.Config{Endpoints: h.endpoints(members), Logger: zap.NewNop()}
	if !h.cluster.listens {
		config.DialOptions = []grpc.DialOption{grpc.WithContextDialer(h.Dial)}
	}
	return config
}

// Endpoints returns the loopback addresses, as host:port, at which this host reaches the given
// members, or else all. They serve gRPC without TLS. Only a cluster from [Start] has ports.
func (h *Host) Endpoints(members ...*Member) []string {
	h.cluster.t.Helper()
	if !h.cluster.listens {
		h.cluster.t.Fatal("detcdtest: Run opens no ports, as a real socket stops virtual time. " +
			"Use Host.Client or Host.Config, or use Start in place of Run")
	}
	return h.endpoints(members)
}

func (h *Host) endpoints(members []*Member) (selected []string) {
	all := h.live.Endpoints()
	if len(members) == 0 {
		return all
	}
	for _, m := range members {
		selected = append(selected, all[m.index])
	}
	return selected
}

// Dial connects to one of the endpoints of [Host.Config], without a socket. Pass it to
// grpc.WithContextDialer.
func (h *Host) Dial(ctx context.Context, endpoint string) (net.Conn, error) {
	return h.live.Dial(ctx, endpoint)
}

// Partition cuts the host off from all members. Its connections stay open, and sent data
// arrives after Heal, as with TCP.
func (h *Host) Partition() { h.cluster.inject(PartitionHost, h.name) }

// Disconnect breaks the host's connections once. Data in flight, or held by a partition, is lost.
func (h *Host) Disconnect() { h.cluster.inject(Disconnect, h.name) }

// DropResponse lets the host's next write take effect, and breaks that connection before the
// response. A write is a call that goes through the Raft log, such as Put, Txn or Grant.
func (h *Host) DropResponse() { h.cluster.inject(DropResponse, h.name) }

// FailRequest makes the host's next unary call fail without effect. err is a gRPC status error, or
// an error of package rpctypes. clientv3 retries some errors by itself.
func (h *Host) FailRequest(err error) {
	h.cluster.t.Helper()
	s, err := live.ServerError(err)
	h.cluster.check(err)
	h.live.FailRequest(s.Err())
}

// FailResponse lets the host's next write take effect, and then fail with an error such as
// rpctypes.ErrTimeout.
func (h *Host) FailResponse(err error) {
	h.cluster.t.Helper()
	s, err := live.ServerError(err)
	h.cluster.check(err)
	h.live.FailResponse(s.Err())
}

// Heal ends the host's partition, restarts it after a crash, and cancels a pending DropResponse,
// FailRequest or FailResponse.
func (h *Host) Heal() { h.cluster.check(h.cluster.live.HealHost(h.name)) }
