package stage

import (
	"fmt"
	"slices"
	"time"

	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/film"
	"github.com/detcd/detcd/sim/scenario"
	"github.com/detcd/detcd/sim/world"
)

// manualFault is a fault that the user injects into a member. It lasts until it is healed.
type manualFault struct {
	name, caption string
	// needsProcess is set if the member must be running.
	needsProcess bool
	inject       func(*Stage, *cluster.Seat)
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
		func(_ *Stage, s *cluster.Seat) { s.Crash(true) }},
	{"kill", "The process of %s is killed.", true,
		func(_ *Stage, s *cluster.Seat) { s.Crash(false) }},
	{"pause", "%s is paused.", true,
		func(_ *Stage, s *cluster.Seat) { s.Host.Pause() }},
	{"isolate", "%s is partitioned from all other members.", false,
		func(_ *Stage, s *cluster.Seat) { s.Isolate(true) }},
	{"slow", "The disk of %s is 20 times slower.", false,
		func(_ *Stage, s *cluster.Seat) { s.Host.SetSlowness(slowDiskPercent) }},
	{"full", "The disk of %s is full. Its WAL has preallocated space for a few more writes.", false,
		func(_ *Stage, s *cluster.Seat) {
			for _, name := range cluster.DiskNames {
				s.Host.Disk(name).Fill(0)
			}
		}},
	{"flip", "A bit flips in the WAL of %s.", true, (*Stage).flipBit},
	{"wipe", "%s is stopped, and its disk is wiped.", false, (*Stage).wipe},
	{"clock", "The clock of %s runs at 1.5 times normal speed.", false,
		func(_ *Stage, s *cluster.Seat) { s.Host.SetDrift(fastClockDrift) }},
	{"flood", "A client overloads %s with writes.", true,
		func(st *Stage, s *cluster.Seat) {
			st.endFlood()
			st.flood = scenario.Pour(st.run, s, floodRequestCost, 0)
		}},
}

// HandFaults returns the names of the faults that Stage.Break can inject.
func HandFaults() (names []string) {
	for _, f := range manualFaults {
		names = append(names, f.name)
	}
	return names
}

// Break injects one of HandFaults into a member.
func (s *Stage) Break(name, member string) error {
	i := slices.IndexFunc(manualFaults, func(f manualFault) bool { return f.name == name })
	seat, err := s.seat(member)
	switch {
	case i < 0:
		return fmt.Errorf("unknown fault %q: use one of %v", name, HandFaults())
	case err != nil:
		return err
	case manualFaults[i].needsProcess && seat.Process == nil:
		return fmt.Errorf("%s is down: restart it first", member)
	}
	s.recorder.recordManual("break", member, fmt.Sprintf(manualFaults[i].caption, member))
	manualFaults[i].inject(s, seat)
	return nil
}

// Cut drops all messages from one member to another.
func (s *Stage) Cut(from, to string) error {
	a, err := s.seat(from)
	if err != nil {
		return err
	}
	b, err := s.seat(to)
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
func (*Stage) flipBit(seat *cluster.Seat) {
	log, flipped := seat.Host.Disk("wal"), false
	_ = wal.Dump(log, func(r wal.Record) error { // it fails if the WAL is already damaged
		flipped = flipped || log.Rot(r.File, r.Offset+r.Bytes/2, 1)
		return nil
	})
}

func (s *Stage) wipe(seat *cluster.Seat) {
	if seat.PutBack == nil {
		s.run.Faults.Empty(seat, false)
	}
	voters := slices.Clone(seat.Cluster.Voters())
	total := len(voters)
	intact := slices.DeleteFunc(voters, func(o *cluster.Seat) bool { return o.PutBack != nil })
	if len(intact) <= total/2 {
		s.checker.explanation = "This is expected: no quorum of disks survived. " +
			"Recover from a survivor, or restore a backup."
	}
}

func (s *Stage) endFlood() {
	if s.flood != nil {
		s.flood.End()
		s.flood = nil
	}
}

// Start starts a stopped member on its current disks.
func (s *Stage) Start(member string) error {
	seat, err := s.seat(member)
	switch {
	case err != nil:
		return err
	case seat.Gone:
		return fmt.Errorf("%s was removed from the cluster: add a new member", member)
	case s.restoredBackup != nil && seat.PutBack != nil:
		return fmt.Errorf("%s has no data, and its cluster was restored from a backup: restore it too", member)
	}
	s.start(seat)
	return nil
}

func (s *Stage) start(seat *cluster.Seat) {
	if seat.Process == nil && !seat.Gone {
		s.recorder.recordNotice(seat, "start", "starts")
		seat.Start(false)
	}
}

// Mend heals all faults of a member and its links, and starts it. A wiped member gets its old disk
// back. An empty name means all members.
func (s *Stage) Mend(member string) error {
	seats, caption := s.run.Seats, "All faults are repaired."
	if member != "" {
		target, err := s.seat(member)
		if err != nil {
			return err
		}
		seats, caption = []*cluster.Seat{target}, member+" is repaired."
	}
	s.recorder.recordManual("mend", member, caption)
	for _, seat := range seats {
		s.heal(seat)
	}
	return nil
}

func (s *Stage) heal(seat *cluster.Seat) {
	net := seat.Cluster.World.Net()
	for _, o := range seat.Cluster.Seats {
		for _, link := range [][2]*world.Host{{seat.Host, o.Host}, {o.Host, seat.Host}} {
			for net.Blocked(link[0], link[1]) {
				net.Unblock(link[0], link[1])
			}
		}
	}
	if f := s.flood; f != nil && f.To == seat {
		s.endFlood()
	}
	if seat.PutBack != nil {
		seat.Crash(false)
		fault.PutDisksBack(seat)
	}
	seat.Host.SetSlowness(100)
	seat.Host.SetDrift(0)
	fault.RepairDisks(seat)
	// The member may have read the damage already, and report it later.
	seat.MayBeDamaged = seat.MayBeDamaged || check.Defective(seat)
	fault.MendDisks(seat, fault.AnyDefect)
	seat.Resume(seat.Host.Epoch())
	s.start(seat)
}

// recordManual records a user's action as the cause of the following events.
func (r *recorder) recordManual(class, member, caption string) {
	r.run.World.Because(0)
	r.recordCause(film.Event{Kind: film.Fault, Class: class, Who: member, Text: caption})
	r.allDirty = true
}
