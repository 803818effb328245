package fault

import (
	"time"

	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/prng"
)

// damages crash a member, which finds its disks damaged when it starts again: bits have flipped in what was synced; the log was cut short or
// overwritten, is another member's, or is not there at all. Some strike a member that is at rest, and take its power, too: it must notice the damage,
// though the loss of power may take its last notes.
func damages(r *Injector, f *strike) bool {
	h := drawHarm(f)
	lull, power := f.yes("lull", 600), f.yes("power", 600)
	d := RestAfter(r.Cluster) + f.time("longer", 0, 2*time.Second)
	s := f.victim("who")
	if s == nil || DisksOf(s).Harm != nil {
		return false
	}
	if !lull {
		harmSoon(s, h, power)
		return true
	}
	r.Story.Say("clients are quiet for %v", d)
	r.clients.QuietUntil = max(r.clients.QuietUntil, r.Now()+int64(d))
	r.After(d-time.Millisecond, func() { harmSoon(s, h, power) })
	return true
}

// endLull has clients go on.
func endLull(r *Injector) { r.clients.QuietUntil = 0 }

// RestAfter is the time without a write after which a member must be at rest, with all that protects its log durable: half a second and two ticks by a slow
// clock, and three pieces of work that each wait for the disk.
func RestAfter(r *cluster.Cluster) time.Duration {
	return (500*time.Millisecond+2*r.Setup.Node.TickInterval)*11/10 + 3*11*r.Setup.DiskMost
}

// harmSoon crashes the member, and plans the harm that its next start finds.
func harmSoon(s *cluster.Seat, h *Harm, power bool) {
	if s.Process == nil || s.Host.Paused() || DisksOf(s).Harm != nil || s.PutBack != nil || s.Cluster.Healed || check.Defective(s) {
		return
	}
	rest := RestAfter(s.Cluster)
	h.rested = s.Host.Calm() > rest && s.Host.Disk("wal").SinceSync() > rest
	// A member that wrote a moment ago and loses power may not notice the damage (see package wal). So only its process ends.
	h.power = power && h.rested
	h.Owed = LogSummary(s, s.Host.Disk("wal").Durable())
	s.Cluster.Story.Highlight("%s %s, and %s", s.Name, dies(h.power), harmTexts[h.Kind])
	DisksOf(s).Harm = h
	s.Crash(h.power)
	s.StartSoon()
}

// HarmKind is a way in which data is damaged.
type HarmKind int

const (
	FlipLast   HarmKind = iota // a bit of the last batch
	FlipAny                    // a bit of any record
	CutShort                   // a segment ends early
	Zeroed                     // a segment is zero from somewhere on
	Garbled                    // a segment is garbage from somewhere on
	LogGone                    // no segment is there
	logOthers                  // the log of another member
	LogOlder                   // the log as it was some time ago
	FlipBeside                 // a bit of a file beside the log
	BesideGone                 // no file is there beside the log
)

var harmTexts = [...]string{
	FlipLast:   "a bit flips in its last WAL write",
	FlipAny:    "a bit flips in its WAL",
	CutShort:   "its WAL is truncated",
	Zeroed:     "part of its WAL is zeroed",
	Garbled:    "part of its WAL is overwritten",
	LogGone:    "its WAL is deleted",
	logOthers:  "gets another member's WAL",
	LogOlder:   "its WAL reverts to an old copy",
	FlipBeside: "a bit flips in its snapshot directory",
	BesideGone: "its snapshot directory is emptied",
}

// Harm is damage that a member is to find.
type Harm struct {
	Kind          HarmKind
	power, rested bool
	Owed          *logState // what the log held, durably, when the member crashed
	Chance        *prng.Source
}

func drawHarm(f *strike) *Harm {
	return &Harm{Kind: HarmKind(f.oneOf("kind", 8, 3, 3, 3, 3, 2, 1, 2, 2, 1)), Chance: f.course("harm")}
}
