package playground

import (
	"fmt"
	"slices"
	"time"

	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/playground/recording"
	"github.com/detcd/detcd/sim/scenario"
	"github.com/detcd/detcd/sim/world"
)

// manualFault is a fault that the user injects into a member. It lasts until it is healed.
type manualFault struct {
	name, caption string
	// needsProcess is set if the member must be running.
	needsProcess bool
	inject       func(*Session, *cluster.Replica)
}

const (
	// slowDiskPercent scales disk latency. fastClockDrift is in microseconds per second.
	slowDiskPercent, fastClockDrift = 2000, 500_000
	// floodRequestCost replaces scenario's floodWork, so that a flood's backlog outlasts a client's
	// timeout.
	floodRequestCost = 8 * time.Millisecond
	// maxPendingRequests and maxProposedBytes replace setup's floodPending and floodProposed.
	maxPendingRequests, maxProposedBytes = 1000, 64 << 10
)

var manualFaults = []manualFault{
	{"crash", "%s loses power. Unsynced writes may be lost.", true,
		func(_ *Session, s *cluster.Replica) { s.Crash(true) }},
	{"kill", "The process of %s is killed.", true,
		func(_ *Session, s *cluster.Replica) { s.Crash(false) }},
	{"pause", "%s is paused.", true,
		func(_ *Session, s *cluster.Replica) { s.Host.Pause() }},
	{"isolate", "%s is partitioned from all other members.", false,
		func(_ *Session, s *cluster.Replica) { s.Isolate(true) }},
	{"slow", "The disk of %s is 20 times slower.", false,
		func(_ *Session, s *cluster.Replica) { s.Host.SetSlowness(slowDiskPercent) }},
	{"full", "The disk of %s is full. Its WAL has preallocated space for a few more writes.", false,
		func(_ *Session, s *cluster.Replica) {
			for _, name := range cluster.DiskNames {
				s.Host.Disk(name).Fill(0)
			}
		}},
	{"flip", "A bit flips in the WAL of %s.", true, (*Session).flipBit},
	{"wipe", "%s is stopped, and its disk is wiped.", false, (*Session).wipe},
	{"clock", "The clock of %s runs at 1.5 times normal speed.", false,
		func(_ *Session, s *cluster.Replica) { s.Host.SetDrift(fastClockDrift) }},
	{"flood", "A client overloads %s with writes.", true,
		func(st *Session, s *cluster.Replica) {
			st.endFlood()
			st.flood = scenario.StartFlood(st.run, s, floodRequestCost, 0)
		}},
}

// ManualFaults returns the names of the faults that Session.Inject can inject.
func ManualFaults() (names []string) {
	for _, f := range manualFaults {
		names = append(names, f.name)
	}
	return names
}

// Inject injects one of ManualFaults into a member.
func (s *Session) Inject(name, member string) error {
	i := slices.IndexFunc(manualFaults, func(f manualFault) bool { return f.name == name })
	replica, err := s.replica(member)
	switch {
	case i < 0:
		return fmt.Errorf("unknown fault %q: use one of %v", name, ManualFaults())
	case err != nil:
		return err
	case manualFaults[i].needsProcess && replica.Process == nil:
		return fmt.Errorf("%s is down: restart it first", member)
	}
	s.recorder.recordManual("break", member, fmt.Sprintf(manualFaults[i].caption, member))
	manualFaults[i].inject(s, replica)
	return nil
}

// Cut drops all messages from one member to another.
func (s *Session) Cut(from, to string) error {
	a, err := s.replica(from)
	if err != nil {
		return err
	}
	b, err := s.replica(to)
	if err != nil {
		return err
	}
	if a == b {
		return fmt.Errorf("%s has no link to itself: name two members", from)
	}
	s.recorder.recordManual("break", from, fmt.Sprintf("Messages from %s to %s are dropped.", from, to))
	s.run.World.Net().Block(a.Host, b.Host)
	return nil
}

// flipBit flips a bit in the oldest intact WAL record.
func (*Session) flipBit(replica *cluster.Replica) {
	log, flipped := replica.Host.Disk("wal"), false
	_ = wal.Dump(log, func(r wal.Record) error { // it fails if the WAL is already damaged
		flipped = flipped || log.FlipBits(r.File, r.Offset+r.Bytes/2, 1)
		return nil
	})
}

func (s *Session) wipe(replica *cluster.Replica) {
	if replica.Reverted == nil {
		s.run.Faults.Empty(replica, false)
	}
	voters := slices.Clone(replica.Cluster.Voters())
	total := len(voters)
	intact := slices.DeleteFunc(voters, func(o *cluster.Replica) bool { return o.Reverted != nil })
	if len(intact) <= total/2 {
		s.checker.explanation = "This is expected: no quorum of disks survived. " +
			"Recover from a survivor, or restore a backup."
	}
}

func (s *Session) endFlood() {
	if s.flood != nil {
		s.flood.End()
		s.flood = nil
	}
}

// Start starts a stopped member on its current disks.
func (s *Session) Start(member string) error {
	replica, err := s.replica(member)
	switch {
	case err != nil:
		return err
	case replica.Gone:
		return fmt.Errorf("%s was removed from the cluster: add a new member", member)
	case s.restoredBackup != nil && replica.Reverted != nil:
		return fmt.Errorf("%s has no data, and its cluster was restored from a backup: restore it too", member)
	}
	s.start(replica)
	return nil
}

func (s *Session) start(replica *cluster.Replica) {
	if replica.Process == nil && !replica.Gone {
		s.recorder.recordNotice(replica, "start", "starts")
		replica.Start(false)
	}
}

// Heal heals all faults of a member and its links, and starts it. A wiped member gets its old disk
// back. An empty name means all members.
func (s *Session) Heal(member string) error {
	replicas, caption := s.run.Replicas, "All faults are repaired."
	if member != "" {
		target, err := s.replica(member)
		if err != nil {
			return err
		}
		replicas, caption = []*cluster.Replica{target}, member+" is repaired."
	}
	s.recorder.recordManual("mend", member, caption)
	for _, replica := range replicas {
		s.heal(replica)
	}
	return nil
}

func (s *Session) heal(replica *cluster.Replica) {
	net := replica.Cluster.World.Net()
	for _, o := range replica.Cluster.Replicas {
		for _, link := range [][2]*world.Host{{replica.Host, o.Host}, {o.Host, replica.Host}} {
			for net.Blocked(link[0], link[1]) {
				net.Unblock(link[0], link[1])
			}
		}
	}
	if f := s.flood; f != nil && f.To == replica {
		s.endFlood()
	}
	if replica.Reverted != nil {
		replica.Crash(false)
		fault.RevertDisks(replica)
	}
	replica.Host.SetSlowness(100)
	replica.Host.SetDrift(0)
	fault.RepairDisks(replica)
	// The member may have read the damage already, and report it later.
	replica.MayBeDamaged = replica.MayBeDamaged || check.Defective(replica)
	fault.RemoveDefects(replica, fault.AnyDefect)
	replica.Resume(replica.Host.Epoch())
	s.start(replica)
}

// recordManual records a user's action as the cause of the following events.
func (r *recorder) recordManual(class, member, caption string) {
	r.run.World.SetCause(0)
	r.recordCause(recording.Event{Kind: recording.Fault, Class: class, Who: member, Text: caption})
	r.allDirty = true
}
