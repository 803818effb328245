package cluster

import (
	"errors"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/api/token"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/report/story"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine/format"
)

// Process is a member from one start to its exit or crash.
type Process struct {
	locals
	Replica *Replica
	Member  *node.Member
	Role    core.Role
	Term    uint64
	// Failed is set if the member has stopped with an error, and is about to exit.
	Failed bool
	// Published is the incarnation whose client URLs the member has published, or 0.
	Published int
	// JoinedIn is the format version of the member's state at that time.
	JoinedIn format.Version
	// SigningKey signs its tokens, in runs that may have any.
	SigningKey token.Key

	// Handshakes has the last one from each peer.
	Handshakes map[port.MemberID]port.Formats

	start      *boot.Start // nil if an offline tool applies the log
	repairDone bool        // also set if there was no repair
}

// Gone notifies the member, in a turn, that a peer's process has exited.
func (p *Process) Gone(peer port.MemberID) {
	c := p.Replica.Cluster
	c.Story.Say("%s detects that %s has exited", p.Replica.Name, c.NameOf(peer))
	p.Member.Gone(peer)
}

// processAdapter passes the host's events to the member.
type processAdapter struct{ *Process }

// Receive implements world.Process.
func (p processAdapter) Receive(from port.MemberID, payload []byte) {
	for _, f := range p.Replica.Cluster.On.Receiving {
		payload = f(p.Process, from, payload)
	}
	p.Member.Receive(from, payload)
}

// PeerConnected implements world.Process.
func (p processAdapter) PeerConnected(from port.MemberID, f port.Formats) {
	c := p.Replica.Cluster
	c.Story.SayOf(story.OfDetails, "%s greets %s: it reads format versions up to %d",
		c.NameOf(from), p.Replica.Name, f.Reads.Newest)
	if p.Handshakes == nil {
		p.Handshakes = map[port.MemberID]port.Formats{}
	}
	p.Handshakes[from] = f
	notify2(c.On.PeerConnected, p.Process, from)
	p.Member.PeerConnected(from, f)
}

// ReportedRemoved implements world.Process.
func (p processAdapter) ReportedRemoved(by port.MemberID) {
	c := p.Replica.Cluster
	c.Story.Say("%s notifies %s of its removal", c.NameOf(by), p.Replica.Name)
	p.Member.ReportedRemoved(by)
}

// EndTurn implements world.Process.
func (p processAdapter) EndTurn() {
	on := &p.Replica.Cluster.On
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

// Writing implements core.Observer.
func (o observer) Writing(first, last uint64, durable bool) {
	for _, f := range o.Replica.Cluster.On.Writing {
		f(o.Process, first, last, durable)
	}
}

// Committed implements core.Observer.
func (o observer) Committed(e core.LogEntry) {
	if o.Replica.WrongFrom == 0 {
		notify2(o.Replica.Cluster.On.Committed, o.Process, e)
	}
}

// Applied implements core.Observer.
func (o observer) Applied(s core.IndexedHash) { o.recordApplied(s, o.Replica.Cluster.On.Applied) }

// Installed implements core.Observer.
func (o observer) Installed(s core.IndexedHash) {
	c := o.Replica.Cluster
	c.Counts.Installed++
	o.Replica.Installed = s.Index
	c.Story.Say("%s installs a snapshot at entry %d", o.Replica.Name, s.Index)
	o.recordApplied(s, c.On.Installed)
}

func (o observer) recordApplied(s core.IndexedHash, listeners hook[func(*Process, core.IndexedHash)]) {
	// A gap means that the member installed a snapshot, and crashed before it reported that.
	if s.Index > o.Replica.maxApplied+1 {
		o.Replica.Installed = max(o.Replica.Installed, s.Index-1)
	}
	o.Replica.maxApplied = max(o.Replica.maxApplied, s.Index)
	o.Replica.Cluster.World.Note(world.Applied, uint64(o.Replica.Peer.ID), s.Index, s.Hash)
	if o.Replica.WrongFrom == 0 {
		notify2(listeners, o.Process, s)
	}
}

// Deferred implements core.Observer.
func (o observer) Deferred(index uint64, positions []int) {
	for _, f := range o.Replica.Cluster.On.Deferred {
		f(o.Process, index, positions)
	}
}

// CatchingUp implements core.Observer.
func (o observer) CatchingUp(follower port.MemberID, snapshot bool) {
	c := o.Replica.Cluster
	if snapshot {
		c.Counts.SnapshotsSent++
	} else {
		c.Counts.LogsSent++
	}
	notify2(c.On.CatchingUp, follower, snapshot)
}

// SnapshotSent implements core.Observer.
func (observer) SnapshotSent(port.MemberID, bool) {}

// Damaged implements core.Observer.
func (o observer) Damaged(file string, offset int64, repaired bool) {
	s, c := o.Replica, o.Replica.Cluster
	if repaired {
		c.Story.Say("%s has repaired %s", s.Name, file)
		c.Counts.Scrubbed++
	} else {
		c.Story.Say("%s detects damage in %s at offset %d", s.Name, file, offset)
		s.FoundDamage = true
	}
	for _, f := range o.Replica.Cluster.On.Damaged {
		f(o.Process, file, offset, repaired)
	}
}

// Cleaned implements core.Observer.
func (o observer) Cleaned(files []uint32) {
	notify2(o.Replica.Cluster.On.Cleaned, o.Process, files)
}

// RoleChanged implements core.Observer.
func (o observer) RoleChanged(s core.RaftState) {
	c := o.Replica.Cluster
	c.Story.Say("%s is %v in term %d, leader %s", o.Replica.Name, s.Role, s.Term,
		c.NameOf(s.Leader))
	if s.Role == core.Leader && o.Role != core.Leader {
		c.Counts.Leaders++
		notify(c.On.Elected, o.Process)
	}
	notify2(c.On.RoleChanged, o.Process, s)
	o.Role = s.Role
	o.Term = s.Term
}

// Failed implements core.Observer.
func (o observer) Failed(err error) {
	s, c := o.Replica, o.Replica.Cluster
	c.Story.Say("%s fails: %v", s.Name, err)
	o.Process.Failed = true
	if o.start != nil {
		if err := o.start.RecordFailure(err); err != nil {
			c.Failf("recoverability", "%s: %v", s.Name, err)
		}
	}
	notify2(c.On.Failed, o.Process, err)
	allowed, exited := s.findAllowedExit(err, false), (*Replica).StartSoon
	if allowed == nil {
		c.Failf("availability", "%s failed without a disk fault: %v", s.Name, err)
	} else if allowed.Exited != nil {
		exited = allowed.Exited
	} else if errors.Is(err, core.ErrReopen) {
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

// restartInProcess starts the member again as netio/server does: at once, and without the operator.
func (p *Process) restartInProcess(s *Replica) {
	if s.StartPlanned {
		return // a fault keeps it down
	}
	markForcedRestart.HitIf(p.start.ForceNewCluster)
	s.beginStart(!s.Cluster.Healed, p.start.Flags, nil)
}
