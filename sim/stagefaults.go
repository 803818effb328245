package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/sim/film"
	"github.com/detcd/detcd/sim/world"
)

// handFault is something that a person does to a member. It lasts until it is mended.
type handFault struct {
	name, sentence string
	// running: the member must run for it.
	running bool
	strike  func(*Stage, *seat)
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
	{"crash", "%s loses its power, and with it what was not synced.", true,
		func(_ *Stage, s *seat) { s.crash(true) }},
	{"kill", "The process of %s is killed.", true,
		func(_ *Stage, s *seat) { s.crash(false) }},
	{"pause", "%s stands still, and does not notice that time passes.", true,
		func(_ *Stage, s *seat) { s.host.Pause() }},
	{"isolate", "%s is cut off from all other members.", false,
		func(_ *Stage, s *seat) { s.run.isolate(s, true) }},
	{"slow", "The disk of %s takes twenty times as long.", false,
		func(_ *Stage, s *seat) { s.host.SetSlowness(slowDisk) }},
	{"full", "The disk of %s is full. Its log has reserved room for a few more writes.", false,
		func(_ *Stage, s *seat) {
			for _, name := range diskNames {
				s.host.Disk(name).Fill(0)
			}
		}},
	{"flip", "A bit flips in the log on the disk of %s.", true, (*Stage).flip},
	{"wipe", "%s is stopped, and its disk is wiped.", false, (*Stage).wipe},
	{"clock", "The clock of %s runs half again as fast as the others.", false,
		func(_ *Stage, s *seat) { s.host.SetDrift(fastClock) }},
	{"flood", "A client floods %s with more writes than it can take.", true,
		func(st *Stage, s *seat) {
			st.endFlood()
			s.run.flood = &flood{run: s.run, to: s, work: stageFloodWork}
			s.run.flood.pour()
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
func (s *Stage) Break(fault, member string) error {
	at := slices.IndexFunc(handFaults, func(f handFault) bool { return f.name == fault })
	seat, err := s.seat(member)
	switch {
	case at < 0:
		return fmt.Errorf("there is no fault %q: take one of %v", fault, HandFaults())
	case err != nil:
		return err
	case handFaults[at].running && seat.now == nil:
		return fmt.Errorf("%s is down: mend it first", member)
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
	s.camera.byHand("break", from, fmt.Sprintf("Messages from %s to %s get lost.", from, to))
	s.run.world.Net().Block(a.host, b.host)
	return nil
}

// flip damages the oldest record of the log that is still whole.
func (*Stage) flip(s *seat) {
	log, done := s.host.Disk("wal"), false
	_ = wal.Dump(log, func(r wal.Record) error { // an error: there is damage already
		done = done || log.Rot(r.File, r.Offset+r.Bytes/2, 1)
		return nil
	})
}

func (st *Stage) wipe(s *seat) {
	if s.restore == nil {
		s.run.empty(s, false)
	}
	voters := slices.Clone(s.run.voters())
	all := len(voters)
	if len(slices.DeleteFunc(voters, func(o *seat) bool { return o.restore != nil })) <= all/2 {
		st.jury.excuse = "No majority of the disks was left. No cluster can bear that: it takes a backup."
	}
}

func (s *Stage) endFlood() {
	if f := s.run.flood; f != nil {
		f.over, s.run.flood = true, nil
	}
}

// Start starts a member that is down, with its disks as they are.
func (s *Stage) Start(member string) error {
	seat, err := s.seat(member)
	switch {
	case err != nil:
		return err
	case seat.gone:
		return fmt.Errorf("%s was removed from the cluster: add a new member", member)
	case s.restored != nil && seat.restore != nil:
		return fmt.Errorf("%s has no data, and its cluster began with a backup: restore or mend it", member)
	}
	s.start(seat)
	return nil
}

func (s *Stage) start(seat *seat) {
	if seat.now == nil && !seat.gone {
		s.camera.notice(seat, "start", "starts")
		seat.boot(false)
	}
}

// Mend ends all that is wrong with a member and its links, and starts it. A wiped member gets its
// old disk back. Without a name it mends all.
func (s *Stage) Mend(member string) error {
	seats, sentence := s.run.seats, "Everything is mended."
	if member != "" {
		one, err := s.seat(member)
		if err != nil {
			return err
		}
		seats, sentence = []*seat{one}, member+" is mended."
	}
	s.camera.byHand("mend", member, sentence)
	for _, seat := range seats {
		s.mend(seat)
	}
	return nil
}

func (st *Stage) mend(s *seat) {
	net := s.run.world.Net()
	for _, o := range s.run.seats {
		for _, way := range [][2]*world.Host{{s.host, o.host}, {o.host, s.host}} {
			for net.Blocked(way[0], way[1]) {
				net.Unblock(way[0], way[1])
			}
		}
	}
	if f := s.run.flood; f != nil && f.to == s {
		st.endFlood()
	}
	if s.restore != nil {
		s.crash(false)
		s.putDisksBack()
	}
	s.host.SetSlowness(100)
	s.host.SetDrift(0)
	s.repairDisks()
	s.stood = s.stood || s.defective() // it may have read the damage already, and say so later
	s.mendDisks(anyDefect)
	s.resume(s.host.Epoch())
	st.start(s)
}

// byHand films what a person does, as the cause of what follows.
func (c *camera) byHand(class, member, sentence string) {
	c.run.world.Because(0)
	c.cause(film.Event{Kind: film.Fault, Class: class, Who: member, Text: sentence})
	c.everybody = true
}
