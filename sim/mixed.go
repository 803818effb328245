package sim

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// build is the software that a seat's members run: which format versions it reads.
type build struct {
	known format.Version // the newest; 0: all
	// stepped: it is an older one than the seat had before. Such a member may find that its cluster has gone on meanwhile.
	stepped bool
}

// pickOlder draws what the older build reads. Most do not know users, and many are the last release.
func (r *Run) pickOlder() {
	r.older = format.Newest - 1
	switch prng.New(r.setup.Seed, "how old").Weighted([]int{5, 3, 1}) {
	case 0:
		r.older = format.Users - 1
	case 1:
		r.older = format.Authors
	}
}

// pickMixed has some clusters begin with members of two builds, of which the older one reads fewer format versions.
func (r *Run) pickMixed(force bool) {
	chance := prng.New(r.setup.Seed, "mixed")
	if mixed := chance.Permille(250) && r.setup.OlderBuilds; !mixed && !force || len(r.seats) < 2 || format.Newest == format.Oldest {
		return
	}
	r.mixed, r.setup.Faults["upgrade"] = true, r.setup.Trouble/12
	r.pickOlder()
	for _, s := range r.seats {
		if chance.Permille(700) {
			s.build.known = r.older
			r.story.say("%s is of the older build", s.name)
		}
	}
}

// upgrades start a member with the other build: as a rule with the newer one, now and then with the
// older one again.
func (r *Run) upgrades(f *strike) bool {
	s, back := f.anybody("who"), f.yes("back", 300)
	if older := s.build.known != 0; !s.sound() || older == back {
		return false
	}
	s.change(back)
	s.crash(false)
	s.bootSoon()
	return true
}

// upgradeAll ends the trouble with builds: in most runs all members are of the newer one then.
func (r *Run) upgradeAll() {
	if r.world.Stream("upgrade all").Permille(300) {
		return
	}
	for _, s := range r.seats {
		if s.build.known != 0 {
			s.change(false)
			s.crash(false)
		}
	}
}

// change gives the seat another build, for its next start.
func (s *seat) change(back bool) {
	if back {
		s.run.counts.SteppedBack++
		s.build = build{known: s.run.older, stepped: true}
		s.run.story.say("%s steps back to the older build", s.name)
		return
	}
	s.run.counts.Upgraded++
	s.build = build{}
	s.run.story.say("%s is upgraded", s.name)
}

// tooOld says whether a member may end like this: its cluster has gone on, and it was started with an older build than before, or was removed and has not heard of that yet. Its
// operator starts the newer one.
func (s *seat) tooOld(err error) bool {
	if !errors.Is(err, node.ErrOutdated) || !s.build.stepped && !s.removed {
		return false
	}
	s.run.counts.TooOld++
	s.change(false)
	return true
}

// reads holds a message to the promise that nobody is sent what it can't read.
func (s *seat) reads(payload []byte) {
	if s.build.known == 0 {
		return
	}
	for _, data := range entriesIn(payload) {
		if n := statemachine.Needs(data); n > s.build.known {
			s.run.fail(&Failure{Promise: "nobody is sent what it can't read",
				Story: fmt.Sprintf("%s reads up to format version %d, and is sent a %s message with an entry of version %d", s.name, s.build.known, node.MessageKind(payload), n)})
		}
	}
}

// entriesIn returns what a message has of the log's entries, or is to become one.
func entriesIn(payload []byte) (entries [][]byte) {
	switch node.MessageKind(payload) {
	case "forward":
		return [][]byte{node.ForwardedBatch(payload)}
	case "raft":
		msg := raftOf(payload, raftpb.MsgApp)
		for _, e := range msg.GetEntries() {
			if e.GetType() == raftpb.EntryNormal {
				entries = append(entries, e.GetData())
			}
		}
	}
	return entries
}

// away is a member that is down when a leader is elected.
type away struct {
	term  uint64
	seat  *seat
	epoch uint32 // of its last life
}

// noteAway notes who is down when a leader is elected.
func (r *Run) noteAway(term uint64) {
	if !r.mixed {
		return
	}
	for _, s := range r.seats {
		if !s.host.Up() && !s.gone {
			r.away = append(r.away, away{term: term, seat: s, epoch: s.host.Epoch()})
		}
	}
}

// raises sees that the leader of a term has raised the format version. It had to hear of every member first: one that is away may come back with an older build.
// What that reads as well it may raise without: so a member can be removed that was never there.
func (r *Run) raises(term uint64, to format.Version) {
	if to <= r.older {
		return
	}
	for _, a := range r.away {
		if a.term == term && !a.seat.removed && !a.seat.host.Up() && a.seat.host.Epoch() == a.epoch {
			r.fail(&Failure{Promise: "the format version is raised when all members are there",
				Story: fmt.Sprintf("the leader of term %d has raised it, and %s is down since before that term", term, a.seat.name)})
		}
	}
}

// raised says whether the cluster's format version is the newest that all members read. Nobody knows that of members that are away.
func (r *Run) raised() bool {
	if slices.ContainsFunc(r.seats, func(s *seat) bool { return s.absent && !s.removed }) {
		return true
	}
	present, to := r.present(), format.Newest
	for _, s := range present {
		if s.build.known != 0 {
			to = min(to, s.build.known)
		}
	}
	for _, s := range present {
		if s.now == nil || s.now.member.Status().Format < to {
			return false
		}
	}
	return true
}
