package cluster

import (
	"errors"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/story"
	"github.com/detcd/detcd/sim/world"
)

// Process is a member from one start to its exit or crash.
type Process struct {
	locals
	Seat   *Seat
	Member *node.Member
	Role   node.Role
	Term   uint64
	// Failed is set if the member has stopped with an error, and is about to exit.
	Failed bool
	// Published is the incarnation whose client URLs the member has published, or 0.
	Published int

	// Handshakes has the last one from each peer.
	Handshakes map[port.MemberID]port.Formats

	start      *boot.Start // nil if an offline tool applies the log
	repairDone bool        // also set if there was no repair
}

// Gone notifies the member, in a turn, that a peer's process has exited.
func (p *Process) Gone(peer port.MemberID) {
	c := p.Seat.Cluster
	c.Story.Say("%s detects that %s has exited", p.Seat.Name, c.NameOf(peer))
	p.Member.Gone(peer)
}

// processAdapter passes the host's events to the member.
type processAdapter struct{ *Process }

// Receive implements world.Process.
func (p processAdapter) Receive(from port.MemberID, payload []byte) {
	for _, f := range p.Seat.Cluster.On.Receiving {
		payload = f(p.Process, from, payload)
	}
	p.Member.Receive(from, payload)
}

// Greeted implements world.Process.
func (p processAdapter) Greeted(from port.MemberID, f port.Formats) {
	c := p.Seat.Cluster
	c.Story.SayOf(story.OfTrifles, "%s greets %s: it reads format versions up to %d",
		c.NameOf(from), p.Seat.Name, f.Reads.Known().Newest)
	if p.Handshakes == nil {
		p.Handshakes = map[port.MemberID]port.Formats{}
	}
	p.Handshakes[from] = f
	notify2(c.On.Greeted, p.Process, from)
	p.Member.Greeted(from, f)
}

// Dismissed implements world.Process.
func (p processAdapter) Dismissed(by port.MemberID) {
	c := p.Seat.Cluster
	c.Story.Say("%s notifies %s of its removal", c.NameOf(by), p.Seat.Name)
	p.Member.Dismissed(by)
}

// EndTurn implements world.Process.
func (p processAdapter) EndTurn() {
	on := &p.Seat.Cluster.On
	for again := true; again; {
		notify(on.TurnEnding, p.Process)
		p.Member.EndTurn()
		again = false
		for _, f := range on.TurnEnded {
			again = f(p.Process) || again
		}
	}
	p.finishRepair()
}

// observer forwards the member's notifications to the hooks.
type observer struct{ *Process }

// Writing implements node.Observer.
func (o observer) Writing(first, last uint64, durable bool) {
	for _, f := range o.Seat.Cluster.On.Writing {
		f(o.Process, first, last, durable)
	}
}

// Committed implements node.Observer.
func (o observer) Committed(e node.LogEntry) {
	if o.Seat.WrongFrom == 0 {
		notify2(o.Seat.Cluster.On.Committed, o.Process, e)
	}
}

// Applied implements node.Observer.
func (o observer) Applied(s node.StateMark) { o.recordApplied(s, o.Seat.Cluster.On.Applied) }

// Installed implements node.Observer.
func (o observer) Installed(s node.StateMark) {
	c := o.Seat.Cluster
	c.Counts.Installed++
	o.Seat.Installed = s.Index
	c.Story.Say("%s installs a snapshot at entry %d", o.Seat.Name, s.Index)
	o.recordApplied(s, c.On.Installed)
}

func (o observer) recordApplied(s node.StateMark, listeners hook[func(*Process, node.StateMark)]) {
	// A gap means that the member installed a snapshot, and crashed before it reported that.
	if s.Index > o.Seat.maxApplied+1 {
		o.Seat.Installed = max(o.Seat.Installed, s.Index-1)
	}
	o.Seat.maxApplied = max(o.Seat.maxApplied, s.Index)
	o.Seat.Cluster.World.Note(world.Applied, uint64(o.Seat.Peer.ID), s.Index, s.Hash)
	if o.Seat.WrongFrom == 0 {
		notify2(listeners, o.Process, s)
	}
}

// PutOff implements node.Observer.
func (o observer) PutOff(index uint64, positions []int) {
	for _, f := range o.Seat.Cluster.On.PutOff {
		f(o.Process, index, positions)
	}
}

// CatchingUp implements node.Observer.
func (o observer) CatchingUp(follower port.MemberID, snapshot bool) {
	c := o.Seat.Cluster
	if snapshot {
		c.Counts.SnapshotsSent++
	} else {
		c.Counts.LogsSent++
	}
	notify2(c.On.CatchingUp, follower, snapshot)
}

// SnapshotSent implements node.Observer.
func (observer) SnapshotSent(port.MemberID, bool) {}

// Damaged implements node.Observer.
func (o observer) Damaged(file string, offset int64, repaired bool) {
	s, c := o.Seat, o.Seat.Cluster
	if repaired {
		c.Story.Say("%s has repaired %s", s.Name, file)
		c.Counts.Scrubbed++
	} else {
		c.Story.Say("%s detects damage in %s at offset %d", s.Name, file, offset)
		s.FoundDamage = true
	}
	for _, f := range o.Seat.Cluster.On.Damaged {
		f(o.Process, file, offset, repaired)
	}
}

// Cleaned implements node.Observer.
func (o observer) Cleaned(files []uint32) { notify2(o.Seat.Cluster.On.Cleaned, o.Process, files) }

// RoleChanged implements node.Observer.
func (o observer) RoleChanged(s node.Standing) {
	c := o.Seat.Cluster
	c.Story.Say("%s is %v in term %d, leader %s", o.Seat.Name, s.Role, s.Term, c.NameOf(s.Leader))
	if s.Role == node.Leader && o.Role != node.Leader {
		c.Counts.Leaders++
		notify(c.On.Elected, o.Process)
	}
	notify2(c.On.RoleChanged, o.Process, s)
	o.Role = s.Role
	o.Term = s.Term
}

// Failed implements node.Observer.
func (o observer) Failed(err error) {
	s, c := o.Seat, o.Seat.Cluster
	c.Story.Say("%s fails: %v", s.Name, err)
	o.Process.Failed = true
	if o.start != nil {
		if err := o.start.RecordFailure(err); err != nil {
			c.Failf("recoverability", "%s: %v", s.Name, err)
		}
	}
	notify2(c.On.Failed, o.Process, err)
	excuse, exited := s.findExcuse(err, false), (*Seat).StartSoon
	if excuse == nil {
		c.Failf("availability", "%s failed without a disk fault: %v", s.Name, err)
	} else if excuse.Exited != nil {
		exited = excuse.Exited
	} else if errors.Is(err, node.ErrReopen) {
		exited = o.restartInProcess
	}
	c.After(0, func() {
		if s.Process == o.Process {
			s.Crash(false)
			exited(s)
		}
	})
}

var markForcedRestart = mark.Staged("a member with --force-new-cluster restarts within its process")

// restartInProcess starts the member again as cmd/detcd does: at once, and without the operator.
func (p *Process) restartInProcess(s *Seat) {
	if s.StartPlanned {
		return // a fault keeps it down
	}
	markForcedRestart.HitIf(p.start.ForceNewCluster)
	s.beginStart(!s.Cluster.Healed, p.start.ForRestart(), nil)
}
