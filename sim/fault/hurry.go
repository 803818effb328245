package fault

import (
	"cmp"
	"fmt"
	"path/filepath"

	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/datadir"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/internal/damage"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/stock"
)

// An operator in a hurry stops a member, moves or removes some of its files, or gives it other
// flags. Then he does what its messages say (advice.go). Nothing may be lost by that.

// mess is what he has done to a member that has not started since.
type mess struct {
	what     string
	log      string // the --wal-dir to which he has moved the log; empty: he has not
	refusals int
	// lose, unless nil, lets him do what loses data, and is told the last revision that is left.
	lose func(revision int64)
}

// hastes are what he does. They say whether there was anything to do.
var hastes = []struct {
	what string
	do   func(r *Injector, s *cluster.Seat, m *mess, chance *prng.Source) bool
}{
	{"is restarted with the wrong --wal-dir", mistakeLog},
	{"has its WAL moved", moveLog},
	{"has only member/ moved elsewhere", moveMember},
	{"has its data directory removed", removeData},
	{"has metadata files deleted or truncated", spoilNotes},
	{"has etcd started on its data directory", tryEtcd},
	{"has --repair-from-peers toggled", toggleRepair},
}

// newHurries gives some members a directory for their log.
func newHurries(r *Injector) actions {
	apart := func(s *cluster.Seat) {
		if s.Starts == 0 && DisksOf(s).operator.Permille(400) {
			s.Flags.WALDir = filepath.FromSlash("/log")
		}
	}
	for _, s := range r.Seats {
		apart(s)
	}
	r.On.Seated.Add(apart)
	return standing(r, hurries)
}

func hurries(r *Injector, f *strike) bool {
	s, haste := f.victim("who"), hastes[f.below("what", len(hastes))]
	power, chance := f.yes("power", 300), f.course("hurry")
	if s == nil || !sound(s) {
		return false
	}
	s.Crash(power)
	if m := (&mess{what: haste.what}); haste.do(r, s, m, chance) {
		r.Story.Highlight("operator error: %s %s", s.Name, haste.what)
		DisksOf(s).mess = m
	}
	s.StartSoon()
	return true
}

// freshPath is one where there is nothing yet.
func freshPath(s *cluster.Seat, name string) string {
	return filepath.FromSlash(fmt.Sprintf("/%s-%d", name, s.Cluster.Stamp()))
}

// LogDir is where the log is of a member whose flags are right.
func LogDir(s *cluster.Seat) string {
	dir, _ := datadir.FindLog(s.Host.Tree(), cmp.Or(s.Flags.WALDir, s.Flags.DataDir))
	return dir
}

func memberDir(s *cluster.Seat) string { return filepath.Join(s.Flags.DataDir, datadir.MemberName) }

func mistakeLog(_ *Injector, s *cluster.Seat, _ *mess, _ *prng.Source) bool {
	if s.Flags.WALDir != "" {
		s.Flags.WALDir = ""
	} else {
		s.Flags.WALDir = freshPath(s, "another")
	}
	s.Flags.RepairFromPeers = false // it would take the log for lost
	return true
}

func moveLog(_ *Injector, s *cluster.Seat, m *mess, chance *prng.Source) bool {
	m.log, s.Flags.RepairFromPeers = freshPath(s, "moved"), false
	to := m.log
	if chance.Permille(500) {
		to = filepath.Join(to, datadir.LogName)
	}
	return s.Host.Tree().Move(LogDir(s), to) == nil
}

// moveMember takes member/ for all of the data, as many scripts do.
func moveMember(_ *Injector, s *cluster.Seat, _ *mess, _ *prng.Source) bool {
	from := memberDir(s)
	s.Flags.DataDir = freshPath(s, "volume")
	return s.Host.Tree().Move(from, memberDir(s)) == nil
}

// removeData deletes the data directory, or only member/. A separate WAL directory survives, and
// may have all that the member needs.
func removeData(r *Injector, s *cluster.Seat, _ *mess, chance *prng.Source) bool {
	if !r.ledger.MayWipe(s) {
		return false
	}
	if s.Flags.WALDir == "" {
		r.recordWipe(s, s.Host.Save())
	} else {
		damage.RecordCorruption(s)
		s.MayBeDamaged = true
		s.Flags.ForceNewCluster = false // the record of its use is lost, and the WAL is not
	}
	return s.Host.Tree().RemoveAll([]string{s.Flags.DataDir, memberDir(s)}[chance.Intn(2)]) == nil
}

// spoilNotes spoils the short texts of a data directory that can be done without.
func spoilNotes(_ *Injector, s *cluster.Seat, _ *mess, chance *prng.Source) bool {
	tree, cut := s.Host.Tree(), chance.Permille(500)
	for _, path := range []string{
		filepath.Join(memberDir(s), datadir.FormatName),
		filepath.Join(memberDir(s), boot.IdentityName),
		filepath.Join(s.Flags.DataDir, datadir.FormatName),
	} {
		switch text, err := tree.Read(path); {
		case err != nil || chance.Permille(500):
		case cut:
			_ = tree.Write(path, text[:chance.Intn(len(text)+1)]) // it is there
		default:
			_ = tree.Remove(path)
		}
	}
	return true
}

func tryEtcd(r *Injector, s *cluster.Seat, _ *mess, _ *prng.Source) bool {
	if served, err := stock.Start(s.Host.Tree(), s.Flags.DataDir, s.Flags.WALDir); served ||
		err != nil {
		r.Failf("stock etcd does nothing to the data of detcd",
			"it serves clients of %s: %v, error %v", s.Name, served, err)
	}
	return true
}

// toggleRepair gives a flag that has nothing to do, until the member's data is lost.
func toggleRepair(r *Injector, s *cluster.Seat, _ *mess, _ *prng.Source) bool {
	s.Flags.RepairFromPeers = !s.Flags.RepairFromPeers && r.MembersChange()
	return r.MembersChange()
}
