package main

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/cmd/detcd-torture/cluster"
	"github.com/detcd/detcd/cmd/detcd-torture/protocol"
)

// injection holds the random parameters of one fault.
type injection struct {
	*run
	rng *rand.Rand
	// victims are a minority, but at least one member. Half of the time the leader is moved to the
	// front.
	victims  []*cluster.Member
	duration time.Duration
}

// fault is a kind of fault. inject returns once the fault is healed, without waiting for the
// members to recover.
type fault struct {
	weight     int
	minMembers int
	inject     func(injection) error
}

var faults = []fault{
	{4, 1, injection.kill}, {1, 3, injection.killAll}, {2, 1, injection.pause},
	{4, 3, injection.partition}, {1, 3, injection.delay}, {1, 3, injection.resetConnections},
	{2, 3, injection.flipBits}, {1, 1, injection.rollingRestart}, {1, 3, injection.replaceMember},
	{1, 3, injection.moveLeader}, {1, 1, injection.defragmentMember},
	{3, 1, injection.slowDisk},
}

func (r *run) injectFault(rng *rand.Rand) error {
	in := injection{run: r, rng: rand.New(rand.NewPCG(rng.Uint64(), 0))}
	in.duration = randomDuration(in.rng, 100*time.Millisecond, 4*time.Second)
	if in.rng.IntN(6) == 0 {
		in.duration *= 4 // long enough to need a snapshot, and for leases to expire
	}
	all := slices.Clone(r.cluster.Members)
	in.rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	if in.rng.IntN(2) == 0 {
		if i := slices.Index(all, r.leader()); i > 0 {
			all[0], all[i] = all[i], all[0]
		}
	}
	in.victims = all[:1+in.rng.IntN(max(1, len(all)/2))]
	var weighted []fault
	for _, f := range faults {
		if f.minMembers <= len(all) {
			weighted = append(weighted, slices.Repeat([]fault{f}, f.weight)...)
		}
	}
	if r.ctx.Err() != nil {
		return nil
	}
	return weighted[in.rng.IntN(len(weighted))].inject(in)
}

func (in injection) victimNames() string {
	var names []string
	for _, m := range in.victims {
		names = append(names, m.Name)
	}
	return strings.Join(names, " and ")
}

func (in injection) kill() error {
	defer in.beginFault("kill -9 of %s", in.victimNames())()
	cluster.Kill(in.victims...)
	in.sleep(in.duration)
	if in.ctx.Err() != nil {
		return nil
	}
	return in.cluster.Start()
}

func (in injection) killAll() error {
	in.victims = in.cluster.Members
	in.duration = in.duration / 4
	return in.kill()
}

func (in injection) pause() error {
	defer in.beginFault("SIGSTOP for %s", in.victimNames())()
	for _, m := range in.victims {
		m.Pause(true)
		defer m.Pause(false)
	}
	in.sleep(in.duration)
	return nil
}

// slowDisk delays a member's fsyncs, so that it runs ahead of its WAL or stalls. Half of the time
// all members are then killed, so that it loses entries that it has applied.
func (in injection) slowDisk() error {
	m := in.victims[0]
	delay := randomDuration(in.rng, 20*time.Millisecond, 1200*time.Millisecond).Round(time.Millisecond)
	restore, err := m.SlowDisk(delay)
	if err != nil {
		in.beginFault("no slow disk at %s: %v", m.Name, err)()
		return nil
	}
	defer restore()
	defer in.beginFault("each fsync of %s takes %v", m.Name, delay)()
	in.sleep(2 * in.duration)
	if in.rng.IntN(2) == 0 || in.ctx.Err() != nil {
		return nil
	}
	return in.killAll()
}

func (in injection) applyNetworkFault(t cluster.NetworkFault) error {
	in.cluster.Network.Set(t)
	in.sleep(in.duration)
	if in.rng.IntN(2) == 0 {
		in.cluster.Network.Reset()
	}
	in.cluster.Network.Set(cluster.NetworkFault{})
	return nil
}

func (in injection) partition() error {
	isVictim := func(m *cluster.Member) bool { return slices.Contains(in.victims, m) }
	partitions := []struct {
		desc string
		cut  func(from, to *cluster.Member) bool
	}{
		{"around", func(from, to *cluster.Member) bool { return isVictim(from) != isVictim(to) }},
		{"of traffic to", func(_, to *cluster.Member) bool { return isVictim(to) }},
		{"of traffic from", func(from, _ *cluster.Member) bool { return isVictim(from) }},
		{"between m0 and", func(from, to *cluster.Member) bool {
			m0 := in.cluster.Members[0]
			return from == m0 && isVictim(to) || to == m0 && isVictim(from)
		}},
	}
	if isVictim(in.cluster.Members[0]) {
		partitions = partitions[:len(partitions)-1]
	}
	chosen := partitions[in.rng.IntN(len(partitions))]
	defer in.beginFault("partition %s %s", chosen.desc, in.victimNames())()
	return in.applyNetworkFault(cluster.NetworkFault{Cut: chosen.cut})
}

func (in injection) delay() error {
	delay := randomDuration(in.rng, 10*time.Millisecond, 700*time.Millisecond).Round(time.Millisecond)
	defer in.beginFault("delay of %v between members", delay)()
	return in.applyNetworkFault(cluster.NetworkFault{Delay: delay})
}

func (in injection) resetConnections() error {
	defer in.beginFault("all connections between members are closed")()
	in.cluster.Network.Reset()
	return nil
}

// damageTarget prefers the already damaged member, as damage to a second one could cause quorum
// loss.
func (in injection) damageTarget() *cluster.Member {
	if m := in.damagedMember(); m != nil {
		return m
	}
	return in.victims[0]
}

// flipBits corrupts the files of a running or stopped member. Only detcd guarantees to detect that.
func (in injection) flipBits() error {
	if !in.server.Detcd {
		return nil
	}
	if err := in.recoverCluster(); err != nil {
		return err
	}
	m := in.damageTarget()
	if in.rng.IntN(2) == 0 {
		if err := m.Stop(); err != nil {
			return err
		}
	}
	for range 1 + in.rng.IntN(3) {
		if location := m.FlipBit(in.rng); location != "" {
			in.beginFault("bit flip on %s in %s", m.Name, location)()
		}
	}
	return m.Start()
}

func (in injection) rollingRestart() error {
	defer in.beginFault("rolling restart")()
	err := in.recoverCluster()
	for _, m := range in.cluster.Members {
		if err == nil {
			err = in.restart(m, m.Program)
		}
	}
	return err
}

func (in injection) replaceMember() error {
	if err := in.recoverCluster(); err != nil {
		return err
	}
	m := in.damageTarget()
	defer in.beginFault("%s is replaced", m.Name)()
	return in.replace(m)
}

// moveLeader and defragmentMember ignore errors, as an earlier fault may still make their calls
// fail.
func (in injection) moveLeader() error {
	leader, to := in.leader(), in.status(in.cluster.Members[in.rng.IntN(len(in.cluster.Members))])
	if leader == nil || to == nil {
		return nil
	}
	defer in.beginFault("leadership transfer from %s", leader.Name)()
	ctx, cancel := context.WithTimeout(in.ctx, 5*time.Second)
	defer cancel()
	return in.withConn(leader, func(conn *protocol.Conn) error {
		_, _ = pb.NewMaintenanceClient(conn).MoveLeader(ctx,
			&pb.MoveLeaderRequest{TargetID: to.Header.MemberId})
		return nil
	})
}

func (in injection) defragmentMember() error {
	defer in.beginFault("%s is defragmented", in.victims[0].Name)()
	ctx, cancel := context.WithTimeout(in.ctx, 10*time.Second)
	defer cancel()
	_ = in.defragment(ctx, in.victims[0])
	return nil
}
