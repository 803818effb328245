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

// handFault is something that a person does to a member. It lasts until it is mended.
type handFault struct {
	name, sentence string
	// running: the member must run for it.
	running bool
	strike  func(*Stage, *cluster.Seat)
}

const (
	// slowDisk is in percent, fastClock in microseconds a second.
	slowDisk, fastClock = 2000, 500_000
	// stageFloodWork is floodWork on a stage: what a flood has waiting outlasts a client's
	// patience.
	stageFloodWork = 8 * time.Millisecond
	// stagePending and stageProposed are floodPending and floodProposed there.
	stagePending, stageProposed = 1000, 64 << 10
)

var handFaults = []handFault{
	{"crash", "%s loses power. Unsynced writes may be lost.", true,
		func(_ *Stage, s *cluster.Seat) { s.Crash(true) }},
	{"kill", "The process of %s is killed.", true,
		func(_ *Stage, s *cluster.Seat) { s.Crash(false) }},
	{"pause", "%s is paused.", true,
		func(_ *Stage, s *cluster.Seat) { s.Host.Pause() }},
	{"isolate", "%s is partitioned from all other members.", false,
		func(_ *Stage, s *cluster.Seat) { s.Isolate(true) }},
	{"slow", "The disk of %s is 20 times slower.", false,
		func(_ *Stage, s *cluster.Seat) { s.Host.SetSlowness(slowDisk) }},
	{"full", "The disk of %s is full. Its WAL has preallocated space for a few more writes.", false,
		func(_ *Stage, s *cluster.Seat) {
			for _, name := range cluster.DiskNames {
				s.Host.Disk(name).Fill(0)
			}
		}},
	{"flip", "A bit flips in the WAL of %s.", true, (*Stage).flip},
	{"wipe", "%s is stopped, and its disk is wiped.", false, (*Stage).wipe},
	{"clock", "The clock of %s runs at 1.5 times normal speed.", false,
		func(_ *Stage, s *cluster.Seat) { s.Host.SetDrift(fastClock) }},
	{"flood", "A client overloads %s with writes.", true,
		func(st *Stage, s *cluster.Seat) {
			st.endFlood()
			st.flood = scenario.Pour(st.run, s, stageFloodWork, 0)
		}},
}

// HandFaults are the names that Stage.Break knows.
func HandFaults() (names []string) {
	for _, f := range handFaults {
		names = append(names, f.name)
	}
	return names
}

// Break does one of HandFaults to a member.
func (s *Stage) Break(name, member string) error {
	at := slices.IndexFunc(handFaults, func(f handFault) bool { return f.name == name })
	seat, err := s.seat(member)
	switch {
	case at < 0:
		return fmt.Errorf("unknown fault %q: use one of %v", name, HandFaults())
	case err != nil:
		return err
	case handFaults[at].running && seat.Process == nil:
		return fmt.Errorf("%s is down: restart it first", member)
	}
	s.camera.byHand("break", member, fmt.Sprintf(handFaults[at].sentence, member))
	handFaults[at].strike(s, seat)
	return nil
}

// Cut has all messages from one member to another get lost.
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
	s.camera.byHand("break", from, fmt.Sprintf("Messages from %s to %s are dropped.", from, to))
	s.run.World.Net().Block(a.Host, b.Host)
	return nil
}

// flip damages the oldest record of the log that is still whole.
func (*Stage) flip(s *cluster.Seat) {
	log, done := s.Host.Disk("wal"), false
	_ = wal.Dump(log, func(r wal.Record) error { // an error: there is damage already
		done = done || log.Rot(r.File, r.Offset+r.Bytes/2, 1)
		return nil
	})
}

func (st *Stage) wipe(s *cluster.Seat) {
	if s.PutBack == nil {
		st.run.Faults.Empty(s, false)
	}
	voters := slices.Clone(s.Cluster.Voters())
	all := len(voters)
	if len(slices.DeleteFunc(voters, func(o *cluster.Seat) bool { return o.PutBack != nil })) <= all/2 {
		st.jury.excuse = "This is expected: no quorum of disks survived. " +
			"Recover from a survivor, or restore a backup."
	}
}

func (s *Stage) endFlood() {
	if s.flood != nil {
		s.flood.End()
		s.flood = nil
	}
}

// Start starts a member that is down, with its disks as they are.
func (s *Stage) Start(member string) error {
	seat, err := s.seat(member)
	switch {
	case err != nil:
		return err
	case seat.Gone:
		return fmt.Errorf("%s was removed from the cluster: add a new member", member)
	case s.restored != nil && seat.PutBack != nil:
		return fmt.Errorf("%s has no data, and its cluster was restored from a backup: restore it too", member)
	}
	s.start(seat)
	return nil
}

func (s *Stage) start(seat *cluster.Seat) {
	if seat.Process == nil && !seat.Gone {
		s.camera.notice(seat, "start", "starts")
		seat.Start(false)
	}
}

// Mend ends all that is wrong with a member and its links, and starts it. A wiped member gets its
// old disk back. Without a name it mends all.
func (s *Stage) Mend(member string) error {
	seats, sentence := s.run.Seats, "All faults are repaired."
	if member != "" {
		one, err := s.seat(member)
		if err != nil {
			return err
		}
		seats, sentence = []*cluster.Seat{one}, member+" is repaired."
	}
	s.camera.byHand("mend", member, sentence)
	for _, seat := range seats {
		s.mend(seat)
	}
	return nil
}

func (st *Stage) mend(s *cluster.Seat) {
	net := s.Cluster.World.Net()
	for _, o := range s.Cluster.Seats {
		for _, way := range [][2]*world.Host{{s.Host, o.Host}, {o.Host, s.Host}} {
			for net.Blocked(way[0], way[1]) {
				net.Unblock(way[0], way[1])
			}
		}
	}
	if f := st.flood; f != nil && f.To == s {
		st.endFlood()
	}
	if s.PutBack != nil {
		s.Crash(false)
		fault.PutDisksBack(s)
	}
	s.Host.SetSlowness(100)
	s.Host.SetDrift(0)
	fault.RepairDisks(s)
	s.MayBeDamaged = s.MayBeDamaged || check.Defective(s) // it may have read the damage already, and say so later
	fault.MendDisks(s, fault.AnyDefect)
	s.Resume(s.Host.Epoch())
	st.start(s)
}

// byHand films what a person does, as the cause of what follows.
func (c *camera) byHand(class, member, sentence string) {
	c.run.World.Because(0)
	c.cause(film.Event{Kind: film.Fault, Class: class, Who: member, Text: sentence})
	c.everybody = true
}
