package scenario

import (
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault/effect"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
)

// At the end of some runs a majority of the initial members is wiped while the survivors are away.
// It must wait, until empty machines stand in for the rest (standins.go). It then bootstraps a
// second history under the same cluster id, and the two sides reconnect (isolation.go,
// lastcopy.go). Finally the operator recovers from a survivor. The run's checks and clients
// continue, so they show whether anything was lost.

var markUpgradedSurvivor = mark.Rare("a second history meets a cluster that began before format 13")

// splitBrain is a run with two histories.
type splitBrain struct {
	*Run
	rng       *prng.Source
	rival     *cluster.Cluster
	survivors []*cluster.Replica
	standIns  standIns
	// removed is a member of the second history that the first has removed, or 0.
	removed port.MemberID
	// connected is set while the two sides can reach each other.
	connected bool
}

// SecondHistory bootstraps wiped members again, and then recovers the first history.
func SecondHistory(r *Run) {
	rng := r.World.Stream("second history")
	b := &splitBrain{Run: r, rng: rng}
	wiped := b.chooseSides()
	if !r.begin(wiped != nil) || !r.AwaitConvergence() {
		return
	}
	history := b.survivors[0].Process.Member.Status().HistoryID
	markUpgradedSurvivor.HitIf(history == 0)
	r.Counts.SecondHistories++
	if r.World.Stream("removed before the second history").Permille(300) {
		// The second bootstrap brings this id back, and the survivors must not stop its member.
		b.removed = wiped[0].Peer.ID
		r.AllowChanges()
		removeMember(r, wiped[0])
		r.Advance(r.World.Now()+client.AgreeWithin, func() bool { return wiped[0].Gone })
		Recover(r, "after a member was removed")
	}
	cuts := b.separate(wiped, rng.Permille(400))
	defer b.rival.Close()
	b.bootstrap()
	cuts.Release()
	b.reconnect()
	if r.Failure == nil && !r.destroyed {
		b.recover(history, wiped)
	}
}

// chooseSides picks the survivors, and returns the initial members to wipe. It returns nil if those
// are too few to elect a leader.
func (b *splitBrain) chooseSides() (wiped []*cluster.Replica) {
	voters := b.Voters()
	if b.Setup.Members < 3 || slices.ContainsFunc(voters, func(s *cluster.Replica) bool {
		return s.Process == nil
	}) {
		return nil
	}
	b.rng.Shuffle(len(voters), func(i, j int) { voters[i], voters[j] = voters[j], voters[i] })
	majority := b.Setup.Members/2 + 1
	wipeCount := majority + b.rng.Intn(b.Setup.Members-majority)
	for _, s := range voters {
		// The flags of the member's very first start must still be valid.
		initial := s.Joins == nil && slices.Equal(s.Flags.AdvertisePeerURLs, s.Peer.PeerURLs)
		if initial && len(wiped) < min(wipeCount, len(voters)-1) {
			wiped = append(wiped, s)
		} else if len(b.survivors) < max(1, (len(voters)-1)/2) {
			b.survivors = append(b.survivors, s)
		}
	}
	if len(wiped) < majority {
		return nil
	}
	return wiped
}

// separate disconnects the survivors, and gives the wiped members' hosts to a second cluster,
// b.rival. All other members are lost permanently.
func (b *splitBrain) separate(wiped []*cluster.Replica, isolated bool) (cuts effect.Handle) {
	b.Story.Highlight("%v are wiped and bootstrap again, while %v are away", wiped, b.survivors)
	b.rival = b.NewRival()
	b.rival.Setup.Publishing = true
	check.New(b.rival)
	repair := b.rng.Permille(500)
	for _, s := range b.Replicas {
		switch {
		case slices.Contains(wiped, s):
			b.rival.Occupy(s).Flags.RepairFromPeers = repair
		case !slices.Contains(b.survivors, s):
			s.Retire()
		case isolated:
			cuts = append(cuts, b.Effects.Isolate(s.Host)...)
		default:
			s.Absent = true
			s.Crash(b.rng.Permille(500))
		}
	}
	return cuts
}

// bootstrap starts the wiped members, and lets their history grow: often far enough that it would
// send a snapshot, or have a later term.
func (b *splitBrain) bootstrap() {
	for _, s := range b.rival.Replicas {
		b.After(s.Stagger(time.Second), func() { s.Start(true) })
	}
	b.sleep(time.Second + 4*b.Setup.ElectionTimeout())
	b.Checks.AllowLoss(b.rival, skips.AllDisksLost)
	b.standIns.start(b.rival)
	b.awaitRivalLeader()
	b.standIns.stopped = true
	for range b.rng.Intn(3) {
		b.restart(b.rival.Leader())
		b.awaitRivalLeader()
	}
	for i := range b.rng.Intn(60) {
		b.writeToRival(i)
	}
}

func (b *splitBrain) awaitRivalLeader() {
	b.await("a leader of the second history", func() bool {
		return !slices.ContainsFunc(b.rival.Replicas, unpublished) && b.rival.Leader() != nil
	})
}

func (b *splitBrain) restart(s *cluster.Replica) {
	if s != nil {
		s.Restart(b.rng.Permille(500))
	}
}

func (b *splitBrain) writeToRival(i int) {
	if l := b.rival.Leader(); l != nil {
		put := &pb.PutRequest{Key: fmt.Appendf(nil, "rival/%d", i%8), Value: []byte("second")}
		request := &pb.InternalRaftRequest{Put: put}
		member := l.Process.Member
		l.Host.Do(0, world.Request, func() {
			member.Propose(core.Priority{}, request, func(core.Applied, error) {})
		})
	}
	b.sleep(2 * b.Setup.MaxDiskLatency)
}

// reconnect brings the survivors back, the first one often with damaged disks.
func (b *splitBrain) reconnect() {
	if b.Failure != nil {
		return
	}
	b.Story.Highlight("the two histories meet")
	b.addIsolationChecks()
	damaged := b.rng.Permille(300) && b.damageSurvivor(b.survivors[0])
	for _, s := range b.survivors {
		s.Absent = false
		s.Flags.RepairFromPeers = damaged || b.rng.Permille(500)
		s.Start(false)
	}
	for i := range 1 + b.rng.Intn(8) {
		b.writeToRival(i)
		b.sleep(b.rng.Duration(0, b.Setup.ElectionTimeout()))
		if all := slices.Concat(b.survivors, b.rival.Replicas); b.rng.Permille(200) {
			b.restart(all[b.rng.Intn(len(all))])
		}
	}
	b.awaitReports(damaged)
	b.connected = false
	for _, s := range slices.Concat(b.survivors, b.rival.Replicas) {
		s.Absent = true
		s.Crash(false)
	}
	b.sleep(time.Second) // scheduled starts find their members absent, and watchers disconnect
	b.checkDataKept(b.survivors[0])
	b.destroyed = damaged // only offline tools can use the remains: see Salvage
}

// recover follows the runbook: one survivor starts alone, and the others rejoin as new members.
func (b *splitBrain) recover(history uint64, wiped []*cluster.Replica) {
	b.Story.Highlight("the operator stops all members, and recovers the first history")
	for _, s := range b.survivors {
		s.Absent = false
		s.StartPlanned = true
	}
	b.AllowChanges()
	survivor := recoverFromSurvivor(b.Run, b.rng, b.survivors[0], history)
	if survivor == nil {
		return
	}
	Recover(b.Run, "after the recovery from a survivor")
	for _, s := range wiped[:1+b.rng.Intn(2)] {
		addVoter(b.Run, s.Peer.PeerURLs)
	}
	members := len(b.Present())
	b.restart(survivor) // with unchanged flags
	Recover(b.Run, "after the wiped members have rejoined")
	if b.Failure == nil && len(b.Present()) < members {
		b.Failf(invariantFlagConsumed, "%s has removed members that have rejoined", survivor.Name)
	}
}
