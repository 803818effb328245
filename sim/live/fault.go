package live

import (
	"context"
	"fmt"
	"slices"

	"github.com/detcd/detcd/sim/cluster"
)

// Fault is a kind of fault. Its value is its name on the command line.
type Fault string

// The faults. Package detcdtest documents them.
const (
	PartitionHost   Fault = "partition-host"
	Disconnect      Fault = "disconnect"
	DropResponse    Fault = "drop-response"
	ServerErrors    Fault = "server-errors"
	PartitionMember Fault = "partition-member"
	KillMember      Fault = "kill-member"
	PauseMember     Fault = "pause-member"
	Compact         Fault = "compact"
	RestartHost     Fault = "restart-host"
	RestartMember   Fault = "restart-member"
	Outage          Fault = "outage"
	Latency         Fault = "latency"
	RevokeLeases    Fault = "revoke-leases"
)

// DefaultFaults lists the kinds that keep etcd's guarantees, so a correct program survives them.
var DefaultFaults = []Fault{Latency, PartitionHost, Disconnect, DropResponse, ServerErrors,
	RestartHost, PartitionMember, KillMember, PauseMember, RestartMember, Outage, Compact}

// Faults lists all kinds.
var Faults = append(slices.Clone(DefaultFaults), RevokeLeases)

var hostFaults = map[Fault]func(*Host){
	PartitionHost: (*Host).partition,
	Disconnect:    (*Host).disconnect,
	DropResponse:  (*Host).dropResponse,
	RestartHost:   (*Host).crash,
	ServerErrors: func(h *Host) {
		h.cluster.emit(FaultEvent, "fail some calls of %s with etcd's errors", h.name)
		h.flaky = true
	},
}

var replicaFaults = map[Fault]func(*Cluster, *cluster.Replica){
	PartitionMember: (*Cluster).partition,
	KillMember:      (*Cluster).kill,
	PauseMember:     (*Cluster).pause,
	RestartMember:   (*Cluster).restart,
}

var clusterFaults = map[Fault]func(*Cluster, context.Context) error{
	Compact:      (*Cluster).compact,
	Outage:       (*Cluster).outage,
	RevokeLeases: (*Cluster).revokeLeases,
}

// Validate returns an error for the first unknown fault.
func Validate(faults ...Fault) error {
	for _, f := range faults {
		if !slices.Contains(Faults, f) {
			return fmt.Errorf("unknown fault %q: use one of %v", f, Faults)
		}
	}
	return nil
}

// MemberName returns the name of the member with an index.
func MemberName(index int) string { return fmt.Sprint("m", index) }

// Inject injects a fault, and returns once it has effect. Depending on the fault, target names a
// host, or a member or "leader", or is empty.
func (c *Cluster) Inject(ctx context.Context, fault Fault, target string) error {
	if err := Validate(fault); err != nil {
		return err
	}
	if fault == Latency {
		return fmt.Errorf("%s cannot be scripted: include it in the seeded faults", fault)
	}
	if inject := clusterFaults[fault]; inject != nil {
		if target != "" {
			return fmt.Errorf("%s affects the whole cluster: omit %q", fault, target)
		}
		return inject(c, ctx)
	}
	if inject := hostFaults[fault]; inject != nil {
		if fault == Disconnect || fault == RestartHost {
			defer c.awaitAborts()
		}
		return c.withHost(target, inject)
	}
	if target == "leader" {
		index, err := c.Leader(ctx)
		if err != nil {
			return err
		}
		target = MemberName(index)
	}
	return c.withMember(target, func(s *cluster.Replica) { replicaFaults[fault](c, s) })
}

func (c *Cluster) withHost(name string, fn func(*Host)) error {
	err := ErrClosed
	c.do(func() {
		if i, found := c.findHost(name); found {
			fn(c.hosts[i])
			err = nil
			return
		}
		var names []string
		for _, h := range c.hosts {
			names = append(names, h.name)
		}
		err = fmt.Errorf("unknown host %q: use one of %v", name, names)
	})
	return err
}

func (c *Cluster) withMember(name string, fn func(*cluster.Replica)) error {
	replicas := c.sim.Replicas // never changes
	i := slices.IndexFunc(replicas, func(s *cluster.Replica) bool { return s.Name == name })
	if i < 0 {
		return fmt.Errorf("unknown member %q: use leader, or one of %v", name, replicas)
	}
	if !c.do(func() { fn(replicas[i]) }) {
		return ErrClosed
	}
	return nil
}

// HealHost ends the faults of one host.
func (c *Cluster) HealHost(name string) error {
	return c.withHost(name, func(h *Host) {
		c.emit(FaultEvent, "heal %s", name)
		h.heal()
	})
}

// HealMember ends the faults of one member, and restarts it if it is down.
func (c *Cluster) HealMember(name string) error {
	return c.withMember(name, func(s *cluster.Replica) {
		c.emit(FaultEvent, "heal %s", name)
		healMember(s)
	})
}

// Heal ends all faults, and waits until all members follow one leader.
func (c *Cluster) Heal(ctx context.Context) error {
	c.do(c.heal)
	return c.awaitHealthy(ctx)
}

func (c *Cluster) heal() {
	c.emit(FaultEvent, "heal all")
	c.endFaults()
}

func (c *Cluster) endFaults() {
	for _, s := range c.sim.Replicas {
		healMember(s)
	}
	for _, h := range c.hosts {
		h.heal()
	}
}
