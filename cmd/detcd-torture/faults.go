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

// blow is what was drawn for one fault.
type blow struct {
	*run
	draws *rand.Rand
	// victims are a minority, but one at least. Half of the time the leader is the first of them.
	victims []*cluster.Member
	lasts   time.Duration
}

// fault is over when it returns. It does not wait for the members to recover.
type fault struct {
	weight  int
	members int // that it needs
	strike  func(blow) error
}

var faults = []fault{
	{4, 1, blow.kill}, {1, 3, blow.killAll}, {2, 1, blow.pause},
	{4, 3, blow.cut}, {1, 3, blow.delay}, {1, 3, blow.resetConnections},
	{2, 3, blow.flip}, {1, 1, blow.rollingRestart}, {1, 3, blow.replaceMember},
	{1, 3, blow.moveLeader}, {1, 1, blow.defragmentMember},
	{3, 1, blow.slowDisk},
}

func (r *run) strike(draws *rand.Rand) error {
	b := blow{run: r, draws: rand.New(rand.NewPCG(draws.Uint64(), 0))}
	b.lasts = between(b.draws, 100*time.Millisecond, 4*time.Second)
	if b.draws.IntN(6) == 0 {
		b.lasts *= 4 // long enough to need a snapshot, and for leases to run out
	}
	all := slices.Clone(r.cluster.Members)
	b.draws.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	if b.draws.IntN(2) == 0 {
		if i := slices.Index(all, r.leader()); i > 0 {
			all[0], all[i] = all[i], all[0]
		}
	}
	b.victims = all[:1+b.draws.IntN(max(1, len(all)/2))]
	var lots []fault
	for _, f := range faults {
		if f.members <= len(all) {
			lots = append(lots, slices.Repeat([]fault{f}, f.weight)...)
		}
	}
	if r.ctx.Err() != nil {
		return nil
	}
	return lots[b.draws.IntN(len(lots))].strike(b)
}

func (b blow) names() string {
	var names []string
	for _, m := range b.victims {
		names = append(names, m.Name)
	}
	return strings.Join(names, " and ")
}

func (b blow) kill() error {
	defer b.fault("kill -9 of %s", b.names())()
	cluster.Kill(b.victims...)
	if b.rest(b.lasts); b.ctx.Err() != nil {
		return nil
	}
	return b.cluster.Start()
}

func (b blow) killAll() error {
	b.victims, b.lasts = b.cluster.Members, b.lasts/4
	return b.kill()
}

func (b blow) pause() error {
	defer b.fault("SIGSTOP for %s", b.names())()
	for _, m := range b.victims {
		m.Pause(true)
		defer m.Pause(false)
	}
	b.rest(b.lasts)
	return nil
}

// slowDisk lets a member run ahead of its disk, or stall. Half of the time all members are then
// killed, so that it loses entries that it has applied.
func (b blow) slowDisk() error {
	m := b.victims[0]
	delay := between(b.draws, 20*time.Millisecond, 1200*time.Millisecond).Round(time.Millisecond)
	restore, err := m.SlowDisk(delay)
	if err != nil {
		b.fault("no slow disk at %s: %v", m.Name, err)()
		return nil
	}
	defer restore()
	defer b.fault("each fsync of %s takes %v", m.Name, delay)()
	if b.rest(2 * b.lasts); b.draws.IntN(2) == 0 || b.ctx.Err() != nil {
		return nil
	}
	return b.killAll()
}

func (b blow) trouble(t cluster.Trouble) error {
	b.cluster.Network.Set(t)
	b.rest(b.lasts)
	if b.draws.IntN(2) == 0 {
		b.cluster.Network.Reset()
	}
	b.cluster.Network.Set(cluster.Trouble{})
	return nil
}

func (b blow) cut() error {
	hit := func(m *cluster.Member) bool { return slices.Contains(b.victims, m) }
	cuts := []struct {
		what string
		cut  func(from, to *cluster.Member) bool
	}{
		{"around", func(from, to *cluster.Member) bool { return hit(from) != hit(to) }},
		{"of all that goes to", func(_, to *cluster.Member) bool { return hit(to) }},
		{"of all that comes from", func(from, _ *cluster.Member) bool { return hit(from) }},
		{"between m0 and", func(from, to *cluster.Member) bool {
			m0 := b.cluster.Members[0]
			return from == m0 && hit(to) || to == m0 && hit(from)
		}},
	}
	if hit(b.cluster.Members[0]) {
		cuts = cuts[:len(cuts)-1]
	}
	one := cuts[b.draws.IntN(len(cuts))]
	defer b.fault("a cut %s %s", one.what, b.names())()
	return b.trouble(cluster.Trouble{Cut: one.cut})
}

func (b blow) delay() error {
	delay := between(b.draws, 10*time.Millisecond, 700*time.Millisecond).Round(time.Millisecond)
	defer b.fault("a delay of %v between members", delay)()
	return b.trouble(cluster.Trouble{Delay: delay})
}

func (b blow) resetConnections() error {
	defer b.fault("all connections between members are closed")()
	b.cluster.Network.Reset()
	return nil
}

// target is the damaged member, if there is one: with two of them, a majority may be gone.
func (b blow) target() *cluster.Member {
	if m := b.damaged(); m != nil {
		return m
	}
	return b.victims[0]
}

// flip damages a member at work, or one at rest. Only detcd promises to notice that.
func (b blow) flip() error {
	if !b.server.Detcd {
		return nil
	}
	if err := b.mend(); err != nil {
		return err
	}
	m := b.target()
	if b.draws.IntN(2) == 0 {
		if err := m.Stop(); err != nil {
			return err
		}
	}
	for range 1 + b.draws.IntN(3) {
		if where := m.FlipBit(b.draws); where != "" {
			b.fault("a bit flips at %s in %s", m.Name, where)()
		}
	}
	return m.Start()
}

func (b blow) rollingRestart() error {
	defer b.fault("a rolling restart")()
	err := b.mend()
	for _, m := range b.cluster.Members {
		if err == nil {
			err = b.restart(m, m.Program)
		}
	}
	return err
}

func (b blow) replaceMember() error {
	if err := b.mend(); err != nil {
		return err
	}
	m := b.target()
	defer b.fault("%s is replaced", m.Name)()
	return b.replace(m)
}

// moveLeader and defragmentMember may be refused: another fault may have left its traces.
func (b blow) moveLeader() error {
	leader, to := b.leader(), b.status(b.cluster.Members[b.draws.IntN(len(b.cluster.Members))])
	if leader == nil || to == nil {
		return nil
	}
	defer b.fault("%s is asked to hand over the lead", leader.Name)()
	ctx, cancel := context.WithTimeout(b.ctx, 5*time.Second)
	defer cancel()
	return b.at(leader, func(conn *way.Conn) error {
		_, _ = pb.NewMaintenanceClient(conn).MoveLeader(ctx,
			&pb.MoveLeaderRequest{TargetID: to.Header.MemberId})
		return nil
	})
}

func (b blow) defragmentMember() error {
	defer b.fault("%s is defragmented", b.victims[0].Name)()
	ctx, cancel := context.WithTimeout(b.ctx, 10*time.Second)
	defer cancel()
	_ = b.defragment(ctx, b.victims[0])
	return nil
}
