package check

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/internal/verdict"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine/format"
)

// What if it ended now? A crash does harm only in a few moments, and a fault seldom hits them. So a
// run asks that question instead: it opens copies of members' disks, as a loss of power may leave
// them, in a world of their own. That is no event, and changes nothing in the run.

// whatIfs is the part of a member's syncs after which it is asked, beside those of changes.
const whatIfs = 40

// changeStep says how far a member is in a change of the members. Each other value is a step.
type changeStep struct {
	open, departing int
	last, snapshot  uint64 // while there is one of those
}

// whatIfItEnded asks at a start, now and then, and at each step of a change of the members.
func (r *life) whatIfItEnded() {
	s, run := r.Seat, r.checks
	log, snap := s.Host.Disk("wal").Syncs(), s.Host.Disk("snap").Syncs()
	if log+snap == r.syncs || run.ByHand {
		return
	}
	started := r.syncs == 0
	r.syncs = log + snap
	p := r.Member.Progress()
	step := changeStep{open: p.OpenChanges, departing: p.Departing}
	if step != (changeStep{}) {
		if r.changeFrom == 0 {
			r.changeFrom = p.Last
		}
		// What matters is whether there are entries behind the change, and not how many.
		step.last, step.snapshot = min(p.Last, r.changeFrom+1), r.Member.Status().SnapshotIndex
	} else {
		r.changeFrom = 0
	}
	changes := step != r.step
	r.step = step
	due := run.whatIfs.Intn(whatIfs) == 0 || changes || started && s.RefusalsAtStart > 0
	// The cost of a boot grows with the data, so large members are sampled less often.
	if !due || run.whatIfs.Between(0, Stored(r.Process)) > 16<<10 {
		return
	}
	run.aside(func(w *sideWorld) { w.starts(r) })
	if changes {
		run.othersElect()
	}
}

// sideWorld is a world beside the run's, for copies of members.
type sideWorld struct {
	run    *Checks
	world  *world.World
	copies []*memberCopy
}

// aside calls fn with a new one.
func (r *Checks) aside(fn func(*sideWorld)) {
	w := &sideWorld{run: r, world: world.New(r.whatIfs.Uint64(), nil)}
	defer func(reader io.Reader) { rand.Reader = reader }(rand.Reader)
	rand.Reader = w.world.Draws(w.world.Stream("raft"))
	mark.Aside(func() { fn(w) })
}

// memberCopy is a member on a copy of a seat's disks.
type memberCopy struct {
	node.Ignore
	*node.Member
	seat  *cluster.Seat
	host  *world.Host
	peers []port.Peer // as it has told the network
	leads bool
	ended error
}

// inherit copies a seat's disks. It returns nil where the run has damaged them.
func (w *sideWorld) inherit(s *cluster.Seat) *memberCopy {
	c := &memberCopy{seat: s, host: w.world.AddHost(s.Peer.ID, 0)}
	for _, name := range cluster.DiskNames {
		d := c.host.Disk(name)
		if d.Inherit(s.Host.Disk(name)); len(d.Defects()) > 0 || s.MayBeDamaged {
			return nil
		}
	}
	c.host.Begin()
	w.copies = append(w.copies, c)
	return c
}

func (c *memberCopy) config() node.Config {
	config := c.seat.Config()
	config.KnownFormat = 0
	return config
}

func (c *memberCopy) ports() node.Ports {
	lane := c.host.Lane(time.Millisecond, time.Millisecond)
	return node.Ports{Clock: c.host.Clock(), Network: copyDoor{c.host.Network(), c}, Logger: c, Observer: c,
		WALDisk: c.host.Disk("wal"), SnapshotDisk: c.host.Disk("snap"), WALLane: lane, SnapshotLane: lane, ReachLane: lane}
}

// open starts the copy, and says whether it does.
func (c *memberCopy) open() bool {
	var err error
	if c.Member, err = node.Open(c.config(), c.ports()); err != nil {
		c.fail("recoverability", "it would not start: %v", err)
		return false
	}
	c.host.Attach(c)
	return true
}

func (c *memberCopy) fail(promise, format string, args ...any) {
	c.seat.Cluster.Fail(&cluster.Failure{Promise: promise, Subject: linearizability.Subject{Members: []uint64{uint64(c.seat.Peer.ID)}},
		Story: fmt.Sprintf("were %s to lose its power now, ", c.seat.Name) + fmt.Sprintf(format, args...)})
}

// stored is what a member's start has found.
func stored(m *node.Member) replicas.Stored {
	p := m.Progress()
	if p.Commit == 0 && m.TermOf(p.Last) == 1 {
		p.OpenChanges = 0 // with part of the bootstrap it has no configuration, and cannot campaign
	}
	return replicas.Stored{Term: p.Term, Vote: p.Vote, Last: p.Last, TermOf: m.TermOf, OpenChanges: p.OpenChanges}
}

// starts holds a copy of a running member to what that has promised.
func (w *sideWorld) starts(r *life) {
	c := w.inherit(r.Seat)
	if verdict.ImageBoot.SkipIf(&w.run.Counts, c == nil, verdict.DamagedImage) || !c.open() {
		return
	}
	verdict.ImageBoot.Pass(&w.run.Counts)
	r.checkSyncedClaim(c.Member)
	w.run.Counts.WhatIfs++
	w.run.Violated(r.promised.Check(uint64(r.Seat.Peer.ID), stored(c.Member)))
	open := c.Progress().OpenChanges
	c.EndTurn() // applies the log
	if c.ended != nil {
		c.fail("recoverability", "it would start, and end: %v", c.ended)
	}
	if c.Status().Applied < w.run.Next { // else it knows of entries that the run has yet to see
		w.run.sendsAway("after a loss of power now, "+r.Seat.Name, c.peers)
	}
	last := c.Progress().Last
	*ballotOf(r.Seat) = ballot{wal.LogEnd{Index: last, Term: c.TermOf(last)}, c.CommitIndex(), c.voters()}
	if open > 0 && (len(ballotOf(r.Seat).voters) == 2 || w.run.whatIfs.Permille(100)) {
		w.run.aside(func(w *sideWorld) { w.standsAlone(r.Seat) })
	}
}

// ballot is what the last copy of a member would have gone into an election with.
type ballot struct {
	end    wal.LogEnd
	commit uint64
	voters []uint64
}

// standsAlone holds --force-new-cluster to its promise where a change of the members is open.
func (w *sideWorld) standsAlone(s *cluster.Seat) {
	c := w.inherit(s)
	if c == nil {
		return
	}
	_, _, err := offline.StandAlone(c.config(), c.ports())
	if verdict.ImageForce.SkipIf(&w.run.Counts, err != nil, verdict.ForcedImageRefused) ||
		!c.open() {
		return
	}
	verdict.ImageForce.Pass(&w.run.Counts)
	if c.EndTurn(); c.Status().Applied == c.Progress().Commit && len(c.voters()) > 1 {
		c.fail("a member that is forced to be alone is", "and be forced to be alone, it would wait for the voters %x", c.voters())
	}
}

// voters are those of the state that the copy has come to.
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

// othersElect holds a cluster of three or more voters to its promise that it goes on without any
// one of them. Mostly the ballots show that at a glance. Else copies of the others are let run.
func (r *Checks) othersElect() {
	newest := slices.MaxFunc(r.Seats, func(a, b *cluster.Seat) int { return cmp.Compare(ballotOf(a).commit, ballotOf(b).commit) })
	voters := slices.DeleteFunc(slices.Clone(r.Seats), func(s *cluster.Seat) bool {
		return !slices.Contains(ballotOf(newest).voters, uint64(s.Peer.ID))
	})
	for i, gone := range voters {
		if len(voters) >= 3 && !electable(slices.Delete(slices.Clone(voters), i, i+1)) {
			r.aside(func(w *sideWorld) { w.elects(gone) })
		}
	}
}

// electable says whether one of these gets the votes of a majority of those whom it takes for voters.
func electable(seats []*cluster.Seat) bool {
	return slices.ContainsFunc(seats, func(s *cluster.Seat) bool {
		b, votes := ballotOf(s), 0
		for _, o := range seats {
			if slices.Contains(b.voters, uint64(o.Peer.ID)) && !ballotOf(o).end.Later(b.end) {
				votes++
			}
		}
		return slices.Contains(b.voters, uint64(s.Peer.ID)) && votes > len(b.voters)/2
	})
}

// electWithin is how many election timeouts copies get to elect a leader.
const electWithin = 30

// elects lets the copies of all but one member run until they have a leader.
func (w *sideWorld) elects(without *cluster.Seat) {
	if verdict.ImageElection.SkipIf(&w.run.Counts, !w.startAll(without), verdict.UnreadyVoter) ||
		len(w.voters()) < 3 {
		return
	}
	verdict.ImageElection.Pass(&w.run.Counts)
	w.run.Counts.WhatIfElections++
	w.world.Net().SetWeather(world.Weather{DelayLeast: time.Millisecond, DelayMost: time.Millisecond})
	for until := electWithin * w.run.Setup.ElectionTimeout(); w.world.Step(until); {
		if slices.ContainsFunc(w.copies, func(c *memberCopy) bool { return c.leads }) {
			return
		}
	}
	story := fmt.Sprintf("were %s gone for good now, and the others started anew, they would elect nobody in %d election timeouts",
		without.Name, electWithin)
	for _, c := range w.copies {
		story += fmt.Sprintf("; %s has the entries up to %d, the commit index %d and the voters %x",
			c.seat.Name, c.Progress().Last, c.CommitIndex(), c.voters())
	}
	w.run.Fail(&cluster.Failure{Promise: "a cluster goes on without any one member", Story: story})
}

// startAll opens copies of all members that are left but one. It returns false where one is damaged,
// or a voter has not begun, or is of a build without hints: then nothing is promised.
func (w *sideWorld) startAll(without *cluster.Seat) bool {
	for _, s := range w.run.Seats {
		if s == without || s.Gone || (s.Learner || s.Pending) && !s.Began {
			continue
		}
		if older := s.Reads; s.Unready() || s.LacksUpTo > 0 || s.WrongFrom > 0 ||
			older != 0 && older < format.Departures {
			return false
		}
		c := w.inherit(s)
		if c == nil || !c.open() {
			return false
		}
		if c.EndTurn(); c.Status().Applied < c.CommitIndex() {
			return false // it stands still for a value
		}
	}
	return len(w.copies) > 0 && !slices.ContainsFunc(w.voters(), func(id uint64) bool {
		return id != uint64(without.Peer.ID) &&
			!slices.ContainsFunc(w.copies, func(c *memberCopy) bool { return uint64(c.seat.Peer.ID) == id })
	})
}

// voters are those of the copy that has come furthest.
func (w *sideWorld) voters() []uint64 {
	return slices.MaxFunc(w.copies, func(a, b *memberCopy) int { return cmp.Compare(a.CommitIndex(), b.CommitIndex()) }).voters()
}

// RoleChanged implements node.Observer.
func (c *memberCopy) RoleChanged(s node.Standing) { c.leads = c.leads || s.Role == node.Leader }

// Failed implements node.Observer.
func (c *memberCopy) Failed(err error) { c.ended = err }

// Log implements port.Logger.
func (c *memberCopy) Log(port.Level, string, ...any) {}

// Muted implements port.MutedLogger.
func (c *memberCopy) Muted() bool { return true }

// copyDoor is a copy's way to the network.
type copyDoor struct {
	*world.Door
	of *memberCopy
}

// SetPeers implements port.Network.
func (d copyDoor) SetPeers(peers []port.Peer) {
	d.of.peers = peers
	d.Door.SetPeers(peers)
}

func ballotOf(s *cluster.Seat) *ballot { return cluster.Local[ballot](s) }
