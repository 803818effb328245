package scenario

import (
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/internal/effect"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine/format"
)

// At the end of some runs a majority of the initial members is wiped while the survivors are away,
// and bootstraps a second history under the same cluster id. Then the two sides reconnect
// (isolation.go, lastcopy.go). Finally the operator recovers from a survivor. The run's ledger and
// clients continue, so their checks show whether anything was lost.

var markUpgradedSurvivor = mark.Rare("a second history meets a cluster that began before format 13")

// splitBrain is a run with two histories.
type splitBrain struct {
	*Run
	rng       *prng.Source
	rival     *cluster.Cluster
	survivors []*cluster.Seat
	// removed is a member of the second history that the first has removed, or 0.
	removed port.MemberID
	// connected is set while the two sides can reach each other.
	connected bool
}

// SecondHistory bootstraps wiped members again, and then recovers the first history.
func SecondHistory(r *Run) {
	rng := r.World.Stream("second history")
	p := &splitBrain{Run: r, rng: rng}
	wiped := p.chooseSides()
	if !r.begin(wiped != nil) || !r.awaitConvergence() {
		return
	}
	history := p.survivors[0].Process.Member.Status().HistoryID
	markUpgradedSurvivor.HitIf(history == 0)
	r.Counts.SecondHistories++
	if r.World.Stream("removed before the second history").Permille(300) {
		// The second bootstrap brings this id back, and the survivors must not stop its member.
		p.removed = wiped[0].Peer.ID
		r.AllowChanges()
		removeMember(r, wiped[0])
		r.Advance(r.World.Now()+client.AgreeWithin, func() bool { return wiped[0].Gone })
		Recover(r, "after a member was removed")
	}
	cuts := p.separate(wiped, rng.Permille(400))
	defer p.rival.Close()
	p.bootstrap()
	cuts.Release()
	p.reconnect()
	if r.Failure == nil && !r.destroyed {
		p.recover(history, wiped)
	}
}

// chooseSides picks the survivors, and returns the initial members to wipe. It returns nil if those
// are too few to bootstrap.
func (p *splitBrain) chooseSides() (wiped []*cluster.Seat) {
	voters := p.Voters()
	if p.Setup.Members < 3 || slices.ContainsFunc(voters, func(s *cluster.Seat) bool {
		return s.Process == nil || s.Process.Member.Status().Format < format.Admission
	}) {
		return nil
	}
	p.rng.Shuffle(len(voters), func(i, j int) { voters[i], voters[j] = voters[j], voters[i] })
	majority := p.Setup.Members/2 + 1
	need := majority + p.rng.Intn(p.Setup.Members-majority)
	for _, s := range voters {
		// The flags of the very first start must still fit it.
		initial := s.Joins == nil && slices.Equal(s.Flags.AdvertisePeerURLs, s.Peer.PeerURLs)
		if initial && len(wiped) < min(need, len(voters)-1) {
			wiped = append(wiped, s)
		} else if len(p.survivors) < max(1, (len(voters)-1)/2) {
			p.survivors = append(p.survivors, s)
		}
	}
	if len(wiped) < majority {
		return nil
	}
	return wiped
}

// separate disconnects the survivors, and gives the wiped members' hosts to a rival cluster. All
// other members are lost permanently.
func (p *splitBrain) separate(wiped []*cluster.Seat, isolated bool) (cuts effect.Handle) {
	p.Story.Highlight("%v are wiped and bootstrap again, while %v are away", wiped, p.survivors)
	p.rival = p.NewRival()
	p.rival.Setup.Publishing = true
	check.New(p.rival)
	repair := p.rng.Permille(500)
	for _, s := range p.Seats {
		switch {
		case slices.Contains(wiped, s):
			p.rival.Occupy(s).Flags.RepairFromPeers = repair
		case !slices.Contains(p.survivors, s):
			s.Retire()
		case isolated:
			cuts = append(cuts, p.Effects.Isolate(s.Host)...)
		default:
			s.Absent = true
			s.Crash(p.rng.Permille(500))
		}
	}
	return cuts
}

// bootstrap starts the wiped members, and lets their history grow: often far enough that it would
// send a snapshot, or have a later term.
func (p *splitBrain) bootstrap() {
	for _, s := range p.rival.Seats {
		p.After(s.Stagger(time.Second), func() { s.Start(true) })
	}
	p.awaitRivalLeader()
	for range p.rng.Intn(3) {
		p.restart(p.rival.Leader())
		p.awaitRivalLeader()
	}
	for i := range p.rng.Intn(60) {
		p.writeToRival(i)
	}
}

func (p *splitBrain) awaitRivalLeader() {
	p.await("a leader of the second history", func() bool {
		return !slices.ContainsFunc(p.rival.Seats, unpublished) && p.rival.Leader() != nil
	})
}

func (p *splitBrain) restart(s *cluster.Seat) {
	if s != nil {
		s.Restart(p.rng.Permille(500))
	}
}

func (p *splitBrain) writeToRival(i int) {
	if l := p.rival.Leader(); l != nil {
		put := &pb.PutRequest{Key: fmt.Appendf(nil, "rival/%d", i%8), Value: []byte("second")}
		request := &pb.InternalRaftRequest{Put: put}
		member := l.Process.Member
		l.Host.Do(0, world.Request, func() {
			member.Propose(node.Rank{}, request, func(node.Applied, error) {})
		})
	}
	p.sleep(2 * p.Setup.DiskMost)
}

// reconnect brings the survivors back, the first one often with damaged disks.
func (p *splitBrain) reconnect() {
	if p.Failure != nil {
		return
	}
	p.Story.Highlight("the two histories meet")
	p.addIsolationChecks()
	damaged := p.rng.Permille(300) && p.damageSurvivor(p.survivors[0])
	for _, s := range p.survivors {
		s.Absent = false
		s.Flags.RepairFromPeers = damaged || p.rng.Permille(500)
		s.Start(false)
	}
	for i := range 1 + p.rng.Intn(8) {
		p.writeToRival(i)
		p.sleep(p.rng.Duration(0, p.Setup.ElectionTimeout()))
		if all := slices.Concat(p.survivors, p.rival.Seats); p.rng.Permille(200) {
			p.restart(all[p.rng.Intn(len(all))])
		}
	}
	p.awaitReports(damaged)
	p.connected = false
	for _, s := range slices.Concat(p.survivors, p.rival.Seats) {
		s.Absent = true
		s.Crash(false)
	}
	p.sleep(time.Second) // planned starts find their seats absent, and watchers disconnect
	p.checkDataKept(p.survivors[0])
	p.destroyed = damaged // only offline tools can use the remains: see Salvage
}

// recover follows the runbook: one survivor starts alone, and the others rejoin as new members.
func (p *splitBrain) recover(history uint64, wiped []*cluster.Seat) {
	p.Story.Highlight("the operator stops all members, and recovers the first history")
	for _, s := range p.survivors {
		s.Absent = false
		s.StartPlanned = true
	}
	p.AllowChanges()
	survivor := recoverFromSurvivor(p.Run, p.rng, p.survivors[0], history)
	if survivor == nil {
		return
	}
	Recover(p.Run, "after the recovery from a survivor")
	for _, s := range wiped[:1+p.rng.Intn(2)] {
		addVoter(p.Run, s.Peer.PeerURLs)
	}
	members := len(p.Present())
	p.restart(survivor) // with unchanged flags
	Recover(p.Run, "after the wiped members have rejoined")
	if p.Failure == nil && len(p.Present()) < members {
		p.Failf(invariantFlagConsumed, "%s has removed members that have rejoined", survivor.Name)
	}
}
