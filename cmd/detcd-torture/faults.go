package main

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/cmd/detcd-torture/cluster"
	"github.com/detcd/detcd/cmd/detcd-torture/way"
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

// fault is a kind of fault. inject returns when it is healed, without waiting for recovery.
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
	b := injection{run: r, rng: rand.New(rand.NewPCG(rng.Uint64(), 0))}
	b.duration = randomDuration(b.rng, 100*time.Millisecond, 4*time.Second)
	if b.rng.IntN(6) == 0 {
		b.duration *= 4 // long enough to need a snapshot, and for leases to expire
	}
	all := slices.Clone(r.cluster.Members)
	b.rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	if b.rng.IntN(2) == 0 {
		if i := slices.Index(all, r.leader()); i > 0 {
			all[0], all[i] = all[i], all[0]
		}
	}
	b.victims = all[:1+b.rng.IntN(max(1, len(all)/2))]
	var weighted []fault
	for _, f := range faults {
		if f.minMembers <= len(all) {
			weighted = append(weighted, slices.Repeat([]fault{f}, f.weight)...)
		}
	}
	if r.ctx.Err() != nil {
		return nil
	}
	return weighted[b.rng.IntN(len(weighted))].inject(b)
}

func (b injection) victimNames() string {
	var names []string
	for _, m := range b.victims {
		names = append(names, m.Name)
	}
	return strings.Join(names, " and ")
}

func (b injection) kill() error {
	defer b.beginFault("kill -9 of %s", b.victimNames())()
	cluster.Kill(b.victims...)
	b.sleep(b.duration)
	if b.ctx.Err() != nil {
		return nil
	}
	return b.cluster.Start()
}

func (b injection) killAll() error {
	b.victims, b.duration = b.cluster.Members, b.duration/4
	return b.kill()
}

func (b injection) pause() error {
	defer b.beginFault("SIGSTOP for %s", b.victimNames())()
	for _, m := range b.victims {
		m.Pause(true)
		defer m.Pause(false)
	}
	b.sleep(b.duration)
	return nil
}

// slowDisk delays a member's fsyncs, so that it runs ahead of its WAL or stalls. Half of the time
// all members are then killed, so that it loses entries that it has applied.
func (b injection) slowDisk() error {
	m := b.victims[0]
	delay := randomDuration(b.rng, 20*time.Millisecond, 1200*time.Millisecond).Round(time.Millisecond)
	restore, err := m.SlowDisk(delay)
	if err != nil {
		b.beginFault("no slow disk at %s: %v", m.Name, err)()
		return nil
	}
	defer restore()
	defer b.beginFault("each fsync of %s takes %v", m.Name, delay)()
	b.sleep(2 * b.duration)
	if b.rng.IntN(2) == 0 || b.ctx.Err() != nil {
		return nil
	}
	return b.killAll()
}

func (b injection) applyNetworkFault(t cluster.Trouble) error {
	b.cluster.Network.Set(t)
	b.sleep(b.duration)
	if b.rng.IntN(2) == 0 {
		b.cluster.Network.Reset()
	}
	b.cluster.Network.Set(cluster.Trouble{})
	return nil
}

func (b injection) partition() error {
	isVictim := func(m *cluster.Member) bool { return slices.Contains(b.victims, m) }
	partitions := []struct {
		what string
		cut  func(from, to *cluster.Member) bool
	}{
		{"around", func(from, to *cluster.Member) bool { return isVictim(from) != isVictim(to) }},
		{"of traffic to", func(_, to *cluster.Member) bool { return isVictim(to) }},
		{"of traffic from", func(from, _ *cluster.Member) bool { return isVictim(from) }},
		{"between m0 and", func(from, to *cluster.Member) bool {
			m0 := b.cluster.Members[0]
			return from == m0 && isVictim(to) || to == m0 && isVictim(from)
		}},
	}
	if isVictim(b.cluster.Members[0]) {
		partitions = partitions[:len(partitions)-1]
	}
	chosen := partitions[b.rng.IntN(len(partitions))]
	defer b.beginFault("partition %s %s", chosen.what, b.victimNames())()
	return b.applyNetworkFault(cluster.Trouble{Cut: chosen.cut})
}

func (b injection) delay() error {
	delay := randomDuration(b.rng, 10*time.Millisecond, 700*time.Millisecond).Round(time.Millisecond)
	defer b.beginFault("delay of %v between members", delay)()
	return b.applyNetworkFault(cluster.Trouble{Delay: delay})
}

func (b injection) resetConnections() error {
	defer b.beginFault("all connections between members are closed")()
	b.cluster.Network.Reset()
	return nil
}

// damageTarget prefers the already damaged member, as a second one could cause quorum loss.
func (b injection) damageTarget() *cluster.Member {
	if m := b.damagedMember(); m != nil {
		return m
	}
	return b.victims[0]
}

// flipBits corrupts the files of a running or stopped member. Only detcd guarantees to detect that.
func (b injection) flipBits() error {
	if !b.server.Detcd {
		return nil
	}
	if err := b.recoverCluster(); err != nil {
		return err
	}
	m := b.damageTarget()
	if b.rng.IntN(2) == 0 {
		if err := m.Stop(); err != nil {
			return err
		}
	}
	for range 1 + b.rng.IntN(3) {
		if location := m.FlipBit(b.rng); location != "" {
			b.beginFault("bit flip on %s in %s", m.Name, location)()
		}
	}
	return m.Start()
}

func (b injection) rollingRestart() error {
	defer b.beginFault("rolling restart")()
	err := b.recoverCluster()
	for _, m := range b.cluster.Members {
		if err == nil {
			err = b.restart(m, m.Program)
		}
	}
	return err
}

func (b injection) replaceMember() error {
	if err := b.recoverCluster(); err != nil {
		return err
	}
	m := b.damageTarget()
	defer b.beginFault("%s is replaced", m.Name)()
	return b.replace(m)
}

// moveLeader and defragmentMember ignore errors, as an earlier fault may still have effects.
func (b injection) moveLeader() error {
	leader, to := b.leader(), b.status(b.cluster.Members[b.rng.IntN(len(b.cluster.Members))])
	if leader == nil || to == nil {
		return nil
	}
	defer b.beginFault("leadership transfer from %s", leader.Name)()
	ctx, cancel := context.WithTimeout(b.ctx, 5*time.Second)
	defer cancel()
	return b.withConn(leader, func(conn *way.Conn) error {
		_, _ = pb.NewMaintenanceClient(conn).MoveLeader(ctx,
			&pb.MoveLeaderRequest{TargetID: to.Header.MemberId})
		return nil
	})
}

func (b injection) defragmentMember() error {
	defer b.beginFault("%s is defragmented", b.victims[0].Name)()
	ctx, cancel := context.WithTimeout(b.ctx, 10*time.Second)
	defer cancel()
	_ = b.defragment(ctx, b.victims[0])
	return nil
}
