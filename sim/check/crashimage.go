package check

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/setup"
	"github.com/detcd/detcd/sim/world"
)

// This file checks crash consistency. A crash does harm only at a few moments, which faults seldom
// hit. So a run boots images of members' disks, as a power loss might leave them, in a separate
// world. That adds no event, and changes nothing in the run.

// imageInterval is the mean number of turns with an fsync between two random images.
const imageInterval = 40

// changeStep is a member's progress in a membership change. Each change of its value is a step of
// the membership change.
type changeStep struct {
	open, departing int
	last, snapshot  uint64 // set only during a change
}

// maybeCheckCrashImage boots an image at random, after a start that follows I/O errors, at each
// step of a membership change, and after the steps that imagesteps.go selects.
func (ps *processState) maybeCheckCrashImage() {
	s, c := ps.Replica, ps.checks
	walSyncs, snapSyncs := s.Host.Disk("wal").Syncs(), s.Host.Disk("snap").Syncs()
	if walSyncs+snapSyncs == ps.syncs || !c.bootsImages() {
		return
	}
	firstTurn := ps.syncs == 0
	ps.syncs = walSyncs + snapSyncs
	p := ps.Member.Progress()
	step := changeStep{open: p.OpenChanges, departing: p.Departing}
	if step != (changeStep{}) {
		if ps.changeIndex == 0 {
			ps.changeIndex = p.Last
		}
		// It matters only whether entries follow the change, not how many.
		step.last, step.snapshot = min(p.Last, ps.changeIndex+1), ps.Member.Status().SnapshotIndex
	} else {
		ps.changeIndex = 0
	}
	stepChanged := step != ps.step
	ps.step = step
	due := c.imageRNG.Intn(imageInterval) == 0 || stepChanged || firstTurn && s.RefusalsAtStart > 0
	due = due || ps.imageDue
	ps.imageDue = false
	if !due || !ps.affordsImage() {
		return
	}
	c.withSideWorld(func(w *sideWorld) { w.checkBoot(ps) })
	if stepChanged {
		c.checkElections()
	}
}

func (c *Checks) bootsImages() bool { return !c.Manual && c.Setup.Kind != setup.KindLiveness }

// affordsImage samples large members less often, as the cost of a boot grows with the data.
func (ps *processState) affordsImage() bool {
	return ps.checks.imageRNG.Between(0, StoredBytes(ps.Process)) <= 16<<10
}

// sideWorld is a separate world for copies of members.
type sideWorld struct {
	checks *Checks
	world  *world.World
	copies []*memberCopy
}

// withSideWorld calls fn with a new sideWorld.
func (c *Checks) withSideWorld(fn func(*sideWorld)) {
	w := &sideWorld{checks: c, world: world.New(c.imageRNG.Uint64(), nil)}
	defer func(reader io.Reader) { rand.Reader = reader }(rand.Reader)
	rand.Reader = w.world.Draws(w.world.Stream("raft"))
	mark.Unrecorded(func() { fn(w) })
}

// memberCopy is a member on a copy of another member's disks.
type memberCopy struct {
	core.NopObserver
	*node.Member
	replica   *cluster.Replica
	host      *world.Host
	peers     []port.Peer // as last passed to SetPeers
	wasLeader bool
	exitErr   error
}

// copyMember copies a member's disks. It returns nil if a fault has damaged them.
func (w *sideWorld) copyMember(s *cluster.Replica) *memberCopy {
	c := &memberCopy{replica: s, host: w.world.AddHost(s.Peer.ID, 0)}
	for _, name := range cluster.DiskNames {
		d := c.host.Disk(name)
		d.Inherit(s.Host.Disk(name))
		if len(d.Defects()) > 0 || s.MayBeDamaged {
			return nil
		}
	}
	c.host.Begin()
	w.copies = append(w.copies, c)
	return c
}

func (c *memberCopy) config() core.Config {
	config := c.replica.Config()
	config.KnownFormat = 0
	return config
}

func (c *memberCopy) ports() node.Ports {
	lane := c.host.Lane(time.Millisecond, time.Millisecond)
	return node.Ports{Clock: c.host.Clock(), Network: copyNetwork{c.host.Network(), c}, Logger: c, Observer: c,
		WALDisk: c.host.Disk("wal"), SnapshotDisk: c.host.Disk("snap"), WALLane: lane, SnapshotLane: lane, WatermarkLane: lane}
}

// open starts the copy, and reports whether it succeeded.
func (c *memberCopy) open() bool {
	var err error
	c.Member, err = node.Open(c.config(), c.ports())
	if err != nil {
		c.fail("recoverability", "it would not start: %v", err)
		return false
	}
	c.host.Attach(c)
	return true
}

func (c *memberCopy) fail(invariant, format string, args ...any) {
	c.replica.Cluster.Fail(&cluster.Failure{Invariant: invariant, Subject: observed.Subject{Members: []uint64{uint64(c.replica.Peer.ID)}},
		Message: fmt.Sprintf("if %s lost power now, ", c.replica.Name) + fmt.Sprintf(format, args...)})
}

// storedState returns the Raft state that a member has recovered from disk.
func storedState(m *node.Member) replicas.StoredState {
	p := m.Progress()
	if p.Commit == 0 && m.TermOf(p.Last) == 1 {
		p.OpenChanges = 0 // with part of the bootstrap it has no configuration, and cannot campaign
	}
	return replicas.StoredState{Term: p.Term, Vote: p.Vote, Last: p.Last, TermOf: m.TermOf, PendingConfChanges: p.OpenChanges}
}

// checkBoot boots an image of a running member, and checks it against that member's votes,
// acknowledgements, log and state.
func (w *sideWorld) checkBoot(ps *processState) {
	c := w.copyMember(ps.Replica)
	if skips.ImageBoot.SkipIf(&w.checks.Counts, c == nil, skips.DamagedImage) || !c.open() {
		return
	}
	skips.ImageBoot.Pass(&w.checks.Counts)
	ps.checkSyncedClaim(c.Member)
	w.checks.Counts.CrashImages++
	w.checks.Violated(ps.sent.Check(uint64(ps.Replica.Peer.ID), storedState(c.Member)))
	c.checkLog(ps)
	openChanges := c.Progress().OpenChanges
	c.EndTurn() // applies the log
	if c.exitErr != nil {
		c.fail("recoverability", "it would start, and then exit: %v", c.exitErr)
	}
	c.checkState(w.checks)
	// otherwise it has entries that the checks have not seen
	if c.Status().Applied < w.checks.Next {
		w.checks.checkRemovedPeers("after a power loss now, "+ps.Replica.Name, c.peers)
	}
	last := c.Progress().Last
	*electionStateOf(ps.Replica) = electionState{wal.LogEnd{Index: last, Term: c.TermOf(last)}, c.CommitIndex(), c.voters()}
	if openChanges > 0 && (len(electionStateOf(ps.Replica).voters) == 2 || w.checks.imageRNG.Permille(100)) {
		w.checks.withSideWorld(func(w *sideWorld) { w.checkForcedStart(ps.Replica) })
	}
}

// electionState is the state with which a member's last image would enter an election.
type electionState struct {
	end    wal.LogEnd
	commit uint64
	voters []uint64
}

// checkForcedStart checks --force-new-cluster on an image with a pending membership change.
func (w *sideWorld) checkForcedStart(s *cluster.Replica) {
	c := w.copyMember(s)
	if c == nil {
		return
	}
	_, _, err := offline.ForceNewCluster(c.config(), c.ports())
	if skips.ImageForce.SkipIf(&w.checks.Counts, err != nil, skips.ForcedImageRefused) ||
		!c.open() {
		return
	}
	skips.ImageForce.Pass(&w.checks.Counts)
	c.EndTurn()
	if c.Status().Applied == c.Progress().Commit && len(c.voters()) > 1 {
		c.fail("a member that is forced to be alone is", "and started with --force-new-cluster, it would wait for the voters %x", c.voters())
	}
}

// voters returns the voters in the copy's applied state.
func (c *memberCopy) voters() (ids []uint64) {
	v := c.AcquireView()
	defer v.Release()
	for _, m := range v.Members() {
		if m.Votes() {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// checkElections checks that three or more voters can elect a leader without any one of them. The
// recorded election states usually prove that. Otherwise it runs copies of the others.
func (c *Checks) checkElections() {
	newest := slices.MaxFunc(c.Replicas, func(a, b *cluster.Replica) int {
		return cmp.Compare(electionStateOf(a).commit, electionStateOf(b).commit)
	})
	voters := slices.DeleteFunc(slices.Clone(c.Replicas), func(s *cluster.Replica) bool {
		return !slices.Contains(electionStateOf(newest).voters, uint64(s.Peer.ID))
	})
	for i, absent := range voters {
		if len(voters) >= 3 && !electable(slices.Delete(slices.Clone(voters), i, i+1)) {
			c.withSideWorld(func(w *sideWorld) { w.checkElection(absent) })
		}
	}
}

// electable reports whether one of the members would win a quorum of its own configuration.
func electable(replicas []*cluster.Replica) bool {
	return slices.ContainsFunc(replicas, func(s *cluster.Replica) bool {
		candidate, votes := electionStateOf(s), 0
		for _, o := range replicas {
			if slices.Contains(candidate.voters, uint64(o.Peer.ID)) && !electionStateOf(o).end.After(candidate.end) {
				votes++
			}
		}
		return slices.Contains(candidate.voters, uint64(s.Peer.ID)) && votes > len(candidate.voters)/2
	})
}

// maxElectionTimeouts is the time that copies get to elect a leader. Without pre-vote, the only
// member that can win may time out first in just one round of four, so 30 would miss by chance.
const maxElectionTimeouts = 100

// checkElection runs copies of all members but one until they have a leader.
func (w *sideWorld) checkElection(without *cluster.Replica) {
	if skips.ImageElection.SkipIf(&w.checks.Counts, !w.startAll(without), skips.UnreadyVoter) ||
		len(w.voters()) < 3 {
		return
	}
	skips.ImageElection.Pass(&w.checks.Counts)
	w.requireLeader("a cluster goes on without any one member", without)
}

// requireLeader runs the copies until one leads. It must have all committed entries.
func (w *sideWorld) requireLeader(invariant string, without ...*cluster.Replica) {
	lost := without[0].Name
	for _, s := range without[1:] {
		lost += " and " + s.Name
	}
	w.checks.Counts.CrashImageElections++
	w.world.Net().SetConditions(world.LinkConditions{MinDelay: time.Millisecond, MaxDelay: time.Millisecond})
	for until := maxElectionTimeouts * w.checks.Setup.ElectionTimeout(); w.world.Step(until); {
		i := slices.IndexFunc(w.copies, func(c *memberCopy) bool { return c.wasLeader })
		if i < 0 {
			continue
		}
		leader, end := w.copies[i], w.checks.CommittedEnd()
		term := leader.TermOf(end.Index)
		if leader.Progress().Last < end.Index || term != 0 && end.Term != 0 && term != end.Term {
			w.checks.Failf(invariant, "if %s were lost now, and the others restarted, they would "+
				"elect %s, which lacks the committed entry %d", lost, leader.replica, end.Index)
		}
		return
	}
	message := fmt.Sprintf("if %s were lost now, and the others restarted, they would elect no leader in %d election timeouts",
		lost, maxElectionTimeouts)
	for _, c := range w.copies {
		message += fmt.Sprintf("; %s has the entries up to %d, the commit index %d and the voters %x",
			c.replica.Name, c.Progress().Last, c.CommitIndex(), c.voters())
	}
	w.checks.Fail(&cluster.Failure{Invariant: invariant, Message: message})
}

// startAll opens copies of the remaining members, except some. It returns false if no guarantee
// holds: a member is damaged or not ready.
func (w *sideWorld) startAll(without ...*cluster.Replica) bool {
	for _, s := range w.checks.Replicas {
		if slices.Contains(without, s) || s.Gone || (s.Learner || s.Pending) && !s.Began {
			continue
		}
		if s.Unready() || s.LacksUpTo > 0 || s.WrongFrom > 0 {
			return false
		}
		c := w.copyMember(s)
		if c == nil || !c.open() {
			return false
		}
		c.EndTurn()
		if c.Status().Applied < c.CommitIndex() {
			return false // it is blocked on a value
		}
	}
	return len(w.copies) > 0 && !slices.ContainsFunc(w.voters(), func(id uint64) bool {
		has := func(s *cluster.Replica) bool { return uint64(s.Peer.ID) == id }
		return !slices.ContainsFunc(without, has) &&
			!slices.ContainsFunc(w.copies, func(c *memberCopy) bool { return has(c.replica) })
	})
}

// voters returns the voters of the copy with the highest commit index.
func (w *sideWorld) voters() []uint64 {
	return slices.MaxFunc(w.copies, func(a, b *memberCopy) int { return cmp.Compare(a.CommitIndex(), b.CommitIndex()) }).voters()
}

// RoleChanged implements core.Observer.
func (c *memberCopy) RoleChanged(s core.RaftState) {
	c.wasLeader = c.wasLeader || s.Role == core.Leader
}

// Failed implements core.Observer.
func (c *memberCopy) Failed(err error) { c.exitErr = err }

// Log implements port.Logger.
func (c *memberCopy) Log(port.Level, string, ...any) {}

// Muted implements port.Logger.
func (c *memberCopy) Muted() bool { return true }

// copyNetwork records the peers that a copy sets.
type copyNetwork struct {
	*world.NetworkPort
	owner *memberCopy
}

// SetPeers implements port.Network.
func (n copyNetwork) SetPeers(peers []port.Peer) {
	n.owner.peers = peers
	n.NetworkPort.SetPeers(peers)
}

func electionStateOf(s *cluster.Replica) *electionState { return cluster.Local[electionState](s) }
