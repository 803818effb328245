// Package liveness checks that a quorum makes progress while the other members stay faulty.
//
// When the random faults end, Check picks a core: a quorum of intact voters. It heals only the core
// and the links within it. Every other fault becomes permanent, and no damage is repaired. The core
// must then settle, keep one leader, and serve its clients in time. The idea is from the liveness
// mode of TigerBeetle's simulator.
//
// If only one member is faulty, a client with all endpoints must be served too, although it also
// calls that member. In half of the runs the last fault comes only after the core has settled. That
// client's calls must then succeed from three election timeouts later on, and its lease of 10 s
// must last throughout.
//
// CheckShort does the same on a new cluster under load, and also gives all members one fault. What
// a member owes follows from the injected faults, never from its own verdict.
//
// Concurrency: none. It runs on the goroutine of its cluster.
package liveness

import (
	"reflect"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault/damage"
	"github.com/detcd/detcd/sim/fault/effect"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
)

const (
	invariantServes   = "a healthy quorum serves"
	invariantLeader   = "a healthy quorum keeps its leader"
	invariantRedirect = "one sick member fails no client"
	invariantLease    = "one sick member ends no lease"
	invariantAlarm    = "a full disk stops no quorum that has space"
	invariantFull     = "a member that a full disk has frozen says so"
	invariantHandover = "a sick leader hands over"

	// inFlight is for how long a message from before the heal may still arrive.
	inFlight = 5 * time.Second
	// window is for how many election timeouts the settled core is observed.
	window = 6
	// redirectWithin is after how many election timeouts a sick member must fail no more calls.
	redirectWithin = 3
)

// healthyQuorum is the part of the cluster that is healed.
type healthyQuorum struct {
	*client.Clients
	// candidates are all members, in the order in which they are added if needed.
	candidates []*cluster.Replica
	members    []*cluster.Replica
	probes     []*probe
	balancer   *balancer
	keeper     *keeper
	// stepDeadline is how long each step of a probe may take.
	stepDeadline time.Duration
	// progressOnly lets a core whose probe has failed settle again, until the run's deadline.
	progressOnly bool
	// guaranteedFrom is from when the balancer's calls must succeed; 0: they need not yet.
	guaranteedFrom time.Duration
	// unfit are the members whose fault must end their leadership.
	unfit []*cluster.Replica
	// distant are the members whose round trip exceeds half the election timeout.
	distant []*cluster.Replica
	// processes counts the running members.
	processes int
	// changedAt is when the members or the core last changed.
	changedAt time.Duration
	// leaders counts the elections before ledSince.
	leaders  uint64
	ledSince time.Duration
}

// Check runs the liveness check. The faults must be frozen. Outside the core they stay active.
func Check(clients *client.Clients) {
	rng := clients.World.Stream("core")
	c := newCore(newKeeper(clients), rng, 500)
	c.addQuorum(c.Memberships.Current().Voters)
	c.Story.Highlight("only %v are healed, and must serve", c.members)
	late := rng.Permille(500)
	if !late {
		c.breakOutsiders(rng)
	}
	c.On.Reconfigured.Add(func(p *cluster.Process, change cluster.Change) {
		// A lagging outsider reports the same members again with each snapshot that it installs.
		repeated := p.Replica.Absent && reflect.DeepEqual(change.Before, change.Now)
		if change.Newest && !repeated {
			c.noteChange()
		}
	})
	defer Steady(c.Cluster)()

	deadline := c.World.Now() + client.ServeWithin
	c.Advance(c.World.Now()+inFlight, nil)
	c.startBalancer()
	c.judge(deadline)
	if late && c.Failure == nil && len(c.outsiders()) > 0 {
		c.breakOutsiders(rng)
		c.judgeNewFaults()
	}
	c.stop()
}

// newCore returns an empty core. leaderLast is the permille of runs in which the leader joins last.
func newCore(k *keeper, rng *prng.Source, leaderLast int) *healthyQuorum {
	c := &healthyQuorum{Clients: k.Run, keeper: k, candidates: slices.Clone(k.Run.Replicas),
		stepDeadline: client.FaultFreeWithin}
	k.endpoints = c.endpoints
	rng.Shuffle(len(c.candidates), func(i, j int) {
		c.candidates[i], c.candidates[j] = c.candidates[j], c.candidates[i]
	})
	if i := slices.Index(c.candidates, c.Leader()); i >= 0 && rng.Permille(leaderLast) {
		c.candidates = append(slices.Delete(c.candidates, i, i+1), c.Leader())
	}
	for _, s := range c.Replicas {
		s.Absent = true // once down, it stays down
	}
	return c
}

// startBalancer starts the client with all endpoints. Only its guaranteed calls count as verdicts.
func (c *healthyQuorum) startBalancer() {
	c.balancer = newBalancer(c.Clients, c.endpoints)
	c.balancer.binding = func(began time.Duration) bool {
		return c.guaranteedFrom != 0 && began >= c.guaranteedFrom && c.faultyMembers() <= 1
	}
}

// countVerdict counts a run once, however often its core has settled.
func (c *healthyQuorum) countVerdict() {
	if c.Counts.Verdicts[string(skips.CoreLiveness)] == 0 {
		skips.CoreLiveness.Pass(&c.Counts)
	}
	if c.faultyMembers() > 0 && c.Counts.Verdicts[string(skips.FaultyOutsider)] == 0 {
		skips.FaultyOutsider.Pass(&c.Counts)
	}
}

// judge runs until the core has settled, and has then met its deadlines.
func (c *healthyQuorum) judge(deadline time.Duration) {
	for c.settle(deadline) && !c.observe() {
	}
}

// judgeNewFaults is judge for faults that have just begun.
func (c *healthyQuorum) judgeNewFaults() {
	c.keeper.guarantee()
	c.adapt()
	c.changedAt = c.World.Now()
	c.guaranteedFrom = c.changedAt + redirectWithin*c.Setup.ElectionTimeout()
	c.judge(c.changedAt + client.ServeWithin)
}

func (c *healthyQuorum) stop() {
	c.balancer.stop()
	c.keeper.stop()
	for _, p := range c.probes {
		p.stop()
	}
	for _, s := range c.Replicas {
		s.Absent = s.Gone
	}
}

// Steady takes away the background noise under which no deadline holds, until undo is called: lost
// messages, and spikes of disk latency.
func Steady(c *cluster.Cluster) (undo func()) {
	lossless := c.Setup.Fair
	lossless.Loss = 0
	restore := c.Effects.SetBaseline(lossless)
	c.World.SteadyDisks(true)
	return func() {
		restore()
		c.World.SteadyDisks(false)
	}
}

// addQuorum extends the core to a majority of some voters. If too few of them have joined, as in
// a bootstrap, all undamaged members are needed.
func (c *healthyQuorum) addQuorum(voters []uint64) {
	need := len(voters)/2 + 1
	for _, s := range c.candidates {
		if need > 0 && damage.Intact(s) && slices.Contains(voters, uint64(s.Peer.ID)) {
			c.add(s)
			need--
		}
	}
	for _, s := range c.Replicas {
		if (need > 0 || !c.Checks.Serving()) && !damage.Damaged(s) && !s.Gone {
			c.add(s)
		}
	}
}

func (c *healthyQuorum) add(s *cluster.Replica) {
	if slices.Contains(c.members, s) {
		return
	}
	c.Story.Say("%s is in the core", s.Name)
	c.members = append(c.members, s)
	c.noteChange()
	s.Absent = false
	var hosts []*world.Host
	for _, member := range c.members {
		hosts = append(hosts, member.Host)
	}
	c.Effects.Heal(hosts)
	c.StartAll()
}

// noteChange records an event that may fail calls. The core must settle again.
func (c *healthyQuorum) noteChange() {
	c.changedAt = c.World.Now()
	c.guaranteedFrom = 0
	c.keeper.release()
}

// endpoints returns the voters that the balancer calls. A frozen process cannot redirect a client.
func (c *healthyQuorum) endpoints() []*cluster.Replica {
	return slices.DeleteFunc(c.Voters(), func(s *cluster.Replica) bool {
		return s.Process == nil || s.Host.Paused() || !client.IsOpen(s) || s.Absent &&
			(damage.Damaged(s) || c.isErratic(s))
	})
}

func (c *healthyQuorum) outsiders() []*cluster.Replica {
	return slices.DeleteFunc(slices.Clone(c.Replicas), func(s *cluster.Replica) bool {
		return !s.Absent || s.Process == nil
	})
}

// settle waits until one leader has served every voter of the core.
func (c *healthyQuorum) settle(deadline time.Duration) bool {
	for c.Failure == nil {
		c.adapt()
		since := max(c.changedAt, c.ledSince)
		waiting := slices.IndexFunc(c.probes, func(p *probe) bool {
			return c.owes(p) && (p.succeededAt <= since || p.replica.Host.FaultFree() == 0)
		})
		quiet := c.World.Now()-since > 2*c.Setup.ElectionTimeout()
		leader := c.Leader()
		staying := leader != nil && c.mustHandOver(leader)
		alarm := slices.IndexFunc(c.Replicas, c.holdsAlarm)
		switch {
		case c.World.Now() > deadline && staying:
			c.Failf(invariantHandover, "%s still leads %v after %v were healed", leader.Name,
				client.ServeWithin, c.members)
		case c.World.Now() > deadline && alarm >= 0:
			c.Failf(invariantAlarm, "%s keeps NOSPACE raised, although %v have space",
				c.Replicas[alarm].Name, c.members)
		case c.World.Now() > deadline && waiting >= 0:
			c.probes[waiting].fail(invariantServes, "%v after %v were healed, %v; %s",
				client.ServeWithin, c.members, c.probes[waiting], c.Positions())
		case c.World.Now() > deadline:
			c.Failf(invariantLeader, "%v after %v were healed, they have no stable leader: %s",
				client.ServeWithin, c.members, c.Positions())
		case waiting < 0 && quiet && leader != nil && !staying && alarm < 0:
			return true
		}
		c.Advance(c.World.Now()+c.Setup.Ticks(2), nil)
	}
	return false
}

// adapt follows the membership changes that were in flight, and applies the exemptions.
func (c *healthyQuorum) adapt() {
	now := c.World.Now()
	if c.leaders != c.Counts.Leaders {
		c.leaders = c.Counts.Leaders
		c.ledSince = now
	}
	c.addQuorum(c.Memberships.Current().Voters)
	index, previous := c.Damage.LastChange()
	informed := func(s *cluster.Replica) bool {
		return s.Process != nil && !s.Removed && c.Checks.AppliedIndex(s.Process) >= index
	}
	if !slices.ContainsFunc(c.members, informed) {
		c.addQuorum(previous)
	}
	for _, s := range c.Voters() {
		probed := slices.ContainsFunc(c.probes, func(p *probe) bool { return p.replica == s })
		if !probed && slices.Contains(c.members, s) {
			c.probes = append(c.probes, newProbe(c.Clients, s, c.stepDeadline))
		}
	}

	for _, s := range c.outsiders() {
		leads := s.Process.Role == core.Leader && now-c.ledSince > 2*c.Setup.ElectionTimeout()
		if leads && c.isErratic(s) || skips.HungCompaction.If(&c.Counts, c.cannotCompact(s)) ||
			skips.NoPreVote.If(&c.Counts, c.Setup.Node.DisablePreVote && c.campaigns(s)) {
			c.Story.Highlight("the operator stops %s", s.Name)
			s.Crash(false)
			c.noteChange()
		}
	}
	c.checkBalancer()
	c.checkKeeper()
}

// checkBalancer fails the run if a guaranteed call has failed. A member's exit is a new fault.
func (c *healthyQuorum) checkBalancer() {
	running := len(slices.DeleteFunc(slices.Clone(c.Replicas), func(s *cluster.Replica) bool {
		return s.Process == nil
	}))
	if running != c.processes && c.guaranteedFrom != 0 {
		c.guaranteedFrom = c.World.Now() + redirectWithin*c.Setup.ElectionTimeout()
	}
	c.processes = running
	failed := c.guaranteedFrom != 0 && c.balancer.failedFrom >= c.guaranteedFrom
	if failed && !skips.SeveralFaulty.If(&c.Counts, c.faultyMembers() > 1) {
		distant := slices.Contains(c.distant, c.Leader()) && c.isFaulty(c.Leader())
		if skips.DistantLeader.If(&c.Counts, distant) {
			c.guaranteedFrom = c.balancer.failedFrom + 1 // each failed call is judged by its own leader
			return
		}
		c.balancer.fail(invariantRedirect,
			"%v are healthy, but a client with all endpoints %s (last at %s)",
			c.members, c.balancer.problem, c.balancer.replica.Name)
	}
}

// checkKeeper fails the run if a renewed lease has been lost beside one faulty member.
func (c *healthyQuorum) checkKeeper() {
	leader := c.Leader()
	k := c.keeper
	k.distant = k.distant ||
		leader != nil && slices.Contains(c.distant, leader) && c.isFaulty(leader)
	k.several = k.several || c.faultyMembers() > 1
	if !k.isLost() {
		return
	}
	if skips.SeveralFaulty.If(&c.Counts, k.several) ||
		skips.DistantLeader.If(&c.Counts, k.distant) {
		k.release()
		return
	}
	k.fail(invariantLease, "%v are healthy, but a client with all endpoints has not renewed its "+
		"lease of %v since %s; at %s it %s", c.members, keeperTTL,
		observed.FormatTime(int64(k.renewedAt)), k.replica.Name, k.problem)
}

func (c *healthyQuorum) isFaulty(s *cluster.Replica) bool {
	return s.Absent && len(c.Effects.On(s.Host)) > 0
}

// faultyMembers counts the members that are down, damaged or have a fault.
func (c *healthyQuorum) faultyMembers() (n int) {
	for _, s := range c.Replicas {
		if s.Absent && !s.Removed && (s.Process == nil || damage.Damaged(s) || c.isFaulty(s)) {
			n++
		}
	}
	return n
}

// mustHandOver reports whether a member has a fault with which it must not stay the leader.
func (c *healthyQuorum) mustHandOver(s *cluster.Replica) bool {
	return c.isFaulty(s) && (s.Host.Paused() || c.hasHungWAL(s) || slices.Contains(c.unfit, s) ||
		c.isErratic(s))
}

// owes reports whether a member of the core must serve its own clients. It need not if a faulty
// leader is cut from it or distant, and may stay.
func (c *healthyQuorum) owes(p *probe) bool {
	leader := c.Leader()
	cut := leader != nil && c.isFaulty(leader) && c.isOutOfReach(leader, p.replica)
	if skips.CutFromLeader.If(&c.Counts, cut) {
		p.exemptAt = c.World.Now()
		return false
	}
	return !p.replica.Removed
}

// isOutOfReach reports whether a fault cuts a link between two members, or makes their round trip
// exceed half the election timeout.
func (c *healthyQuorum) isOutOfReach(a, b *cluster.Replica) bool {
	var roundTrip time.Duration
	for _, e := range c.Effects.ActiveAt(c.World.Now()) {
		between := e.Host == a.Host && e.Peer == b.Host || e.Host == b.Host && e.Peer == a.Host
		switch {
		case !between:
		case e.Kind == effect.CutLink || e.Kind == effect.Undialable:
			return true
		case e.Kind == effect.SlowLink && e.Part == port.Urgent:
			roundTrip += e.Value.(time.Duration)
		}
	}
	return roundTrip > c.Setup.ElectionTimeout()/2
}

// campaigns reports whether a member's term is ahead of the leader's, or about to be.
func (c *healthyQuorum) campaigns(s *cluster.Replica) bool {
	leader := c.Leader()
	return s.Process.Role == core.Candidate || leader != nil && s.Process.Term > leader.Process.Term
}

// holdsAlarm reports whether a member outside the core has raised NOSPACE for its full disk.
func (c *healthyQuorum) holdsAlarm(s *cluster.Replica) bool {
	return s.Absent && c.Effects.Has(s.Host, effect.FullDisk) && c.raisedBelowQuota(s)
}

// cannotCompact reports whether a member keeps NOSPACE raised as hung I/O pins its old versions. If
// its WAL hangs, the leader must clear that alarm.
func (c *healthyQuorum) cannotCompact(s *cluster.Replica) bool {
	return c.Effects.Has(s.Host, effect.StalledLane) && !c.hasHungWAL(s) && c.raisedBelowQuota(s)
}

func (c *healthyQuorum) hasHungWAL(s *cluster.Replica) bool {
	hung := effect.Target{Kind: effect.StalledLane, Host: s.Host, Part: cluster.WALLane}
	return slices.Contains(c.Effects.On(s.Host), hung)
}

// raisedBelowQuota reports whether a member has an alarm although the leader's data is small.
func (c *healthyQuorum) raisedBelowQuota(s *cluster.Replica) bool {
	leader := c.Leader()
	if leader == nil {
		return false
	}
	v := leader.Process.Member.AcquireView()
	defer v.Release()
	stored, _ := v.Sizes()
	own := func(a *pb.AlarmMember) bool { return a.GetMemberID() == uint64(s.Peer.ID) }
	return stored < c.Setup.Node.AlarmQuota/8*7 && slices.ContainsFunc(v.Alarms(), own)
}

// observe holds the settled core to its deadlines. It returns false if the core must settle again:
// the members have changed, or a term from the time of the faults has reached it only now.
func (c *healthyQuorum) observe() (decided bool) {
	began, leader := c.World.Now(), c.Leader().Process
	term := leader.Term
	if c.guaranteedFrom == 0 {
		c.guaranteedFrom = began
	}
	c.keeper.guarantee()
	c.Story.Say("the core has settled under %s", leader.Replica.Name)
	ahead := slices.ContainsFunc(c.outsiders(), func(s *cluster.Replica) bool {
		return s.Process.Term > term && !s.Host.Paused()
	})
	end := began + window*c.Setup.ElectionTimeout()
	reached := c.Checks.AppliedIndex(leader)
	waits := func(p *probe) bool {
		return c.owes(p) && (p.roundAt < end || p.succeededAt < began)
	}
	for c.Failure == nil && (slices.ContainsFunc(c.probes, waits) || c.balancer.roundAt < end ||
		c.keeper.awaitsRenewal(began)) {
		c.Advance(c.World.Now()+c.Setup.Ticks(1), nil)
		c.adapt()
		deposed := leader.Replica.Process != leader || leader.Role != core.Leader || leader.Term != term
		if deposed && c.isFaulty(leader.Replica) {
			return false // it has handed over, or lost its quorum
		}
		if c.changedAt > began || skips.LateTerm.If(&c.Counts, deposed && ahead) {
			c.guaranteedFrom = 0
			return false
		}
		if deposed {
			c.Failf(invariantLeader, "%s has lost office in term %d, although %v are healthy",
				leader.Replica.Name, term, c.members)
		}
		for _, p := range c.probes {
			if waits(p) && c.World.Now() > began+client.ServeWithin ||
				p.failedAt > began && c.owes(p) && p.exemptAt < p.failedFrom {
				if c.progressOnly {
					c.noteChange()
					return false
				}
				p.fail(invariantServes, "%v are healthy and %s leads, but %v",
					c.members, leader.Replica, p)
			}
		}
	}
	if slices.ContainsFunc(c.Replicas, c.holdsAlarm) {
		return false // it was raised late, and must clear
	}
	c.checkFrozen(leader.Replica, reached)
	c.countVerdict()
	return true
}

// checkFrozen checks the members whose disk has kept them below an index that the leader had when
// the observation began. Only the verdict DiskFull ends their clients' waits.
func (c *healthyQuorum) checkFrozen(leader *cluster.Replica, index uint64) {
	hasOtherFault := func(s *cluster.Replica) bool {
		return damage.Damaged(s) || c.isErratic(s) ||
			slices.ContainsFunc(c.Effects.On(s.Host), func(e effect.Target) bool {
				return e.Kind != effect.FullDisk && e.Kind != effect.SlowLink
			})
	}
	for _, s := range c.unfit {
		if c.Failure != nil || s.Process == nil || c.Checks.AppliedIndex(s.Process) >= index ||
			!c.Effects.Has(s.Host, effect.FullDisk) {
			continue
		}
		cause, heard := leader.Process.Member.PeerHealth()[s.Peer.ID]
		if heard && cause != node.DiskFull && !hasOtherFault(s) && !hasOtherFault(leader) {
			c.Failf(invariantFull, "%s reports %v: %s", s.Name, cause, c.Positions())
		}
	}
}
