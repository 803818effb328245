package fault

import (
	"cmp"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/datadir"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/internal/verdict"
)

// advice is something that a refusal tells an operator to do.
type advice struct {
	says *regexp.Regexp
	// take does it, given the words of the message. False: it is for another state than this one.
	take func(s *cluster.Seat, m *mess, words []string, why error) bool
	mark *mark.Mark
}

func told(what, says string, take func(*cluster.Seat, *mess, []string, error) bool) advice {
	return advice{regexp.MustCompile("(?s)" + says), take,
		mark.Rare("an operator is told " + what + ", and does it")}
}

// advices are all that an operator understands. What is not among them is no way out.
var advices = []advice{
	told("which --wal-dir it was", `start without --wal-dir|start with --wal-dir=(\S+), or move it`,
		func(s *cluster.Seat, _ *mess, words []string, _ error) bool {
			s.Flags.WALDir = words[1]
			return true
		}),
	told("to give the --wal-dir to which the log was moved", "set --wal-dir to its new location",
		func(s *cluster.Seat, m *mess, _ []string, _ error) bool {
			s.Flags.WALDir = cmp.Or(m.log, s.Flags.WALDir)
			return m.log != ""
		}),
	told("to create a lost --wal-dir", "If the WAL is lost, create that directory",
		func(s *cluster.Seat, m *mess, _ []string, _ error) bool {
			return m.lose != nil && s.Host.Tree().MakeDir(s.Flags.WALDir) == nil
		}),
	told("to remove a note", `(\S*(?:FORMAT|IDENTITY))\b.*remove (?:it|this file)`,
		func(s *cluster.Seat, _ *mess, words []string, _ error) bool {
			return s.Host.Tree().Remove(words[1]) == nil
		}),
	told("to save what is intact",
		"`detcdutl restore --from (\\S+?)(?: --from-wal-dir (\\S+))? --data-dir (\\S+) --to-revision (\\d+)`",
		windBack),
	told("that only a backup is left", "Restore a backup: `detcdutl snapshot restore",
		func(s *cluster.Seat, m *mess, _ []string, _ error) bool {
			if m.lose != nil {
				s.Flags.DataDir, s.Flags.WALDir = freshPath(s, "anew"), "" // nobody has one
				m.lose(0)
			}
			return m.lose != nil
		}),
}

// refusalsMost is how often a member may refuse to start whose operator does as he is told.
const refusalsMost = 8

var hurriedOperator = cluster.Excuse{
	Why: verdict.OperatorError.Name,
	Applies: func(s *cluster.Seat, err error, starting bool) bool {
		m := DisksOf(s).mess
		if !starting || m == nil {
			return false
		}
		if m.refusals++; m.refusals > refusalsMost {
			s.Cluster.Failf("each way out that a message names helps",
				"%s %s, and does not start whatever its operator does. It says: %v", s.Name, m.what, err)
		} else if !m.follow(s, err) {
			s.Cluster.Failf("a refusal names a way out",
				"%s %s. Nothing that it says can be done here: %v", s.Name, m.what, err)
		}
		return true
	},
}

// follow does one of the things that a message says. False: there is none that can be done.
func (m *mess) follow(s *cluster.Seat, why error) bool {
	if !s.Flags.RepairFromPeers && strings.Contains(why.Error(), "this member is not finished") {
		s.Flags.RepairFromPeers = true // it was set for one start only
		return true
	}
	first := DisksOf(s).operator.Intn(len(advices))
	for _, a := range slices.Concat(advices[first:], advices[:first]) {
		if words := a.says.FindStringSubmatch(why.Error()); words != nil &&
			a.take(s, m, words, why) {
			s.Cluster.Story.Say("the operator of %s follows the advice %q", s.Name, words[0])
			a.mark.Hit()
			return true
		}
	}
	return false
}

// MayLose has the operator of a member that is alone follow its messages also where that loses
// data. what says what has befallen it. lose is told the last revision that a message promises to
// save.
func MayLose(s *cluster.Seat, what string, lose func(revision int64)) {
	DisksOf(s).mess = &mess{what: what, lose: lose}
}

// Offline runs a command that works on the files of a member that is down. The machine may lose its
// power in the midst of it; then it is run again.
func Offline(s *cluster.Seat, command func() error) (err error) {
	DisksOf(s).owed = nil // the command may write a new WAL
	chance, fuse := DisksOf(s).operator, -1
	if n, die := chance.Intn(30), chance.Permille(300); die {
		fuse = n
	}
	for alive := false; !alive; fuse = -1 {
		s.Host.Begin()
		if alive = s.Host.BurnFuse(fuse, func() { err = command() }); !alive {
			s.Cluster.Story.Say("%s loses its power meanwhile: it is done again", s.Name)
		}
		s.Host.Crash(!alive)
	}
	return err
}

// unlocked is a data directory for datadir.Make.
type unlocked struct{ *datadir.Dir }

// Close implements datadir.Opened.
func (unlocked) Close() error { return nil }

// windBack makes a new data directory of what there was at a revision, as `detcdutl restore` does.
func windBack(s *cluster.Seat, m *mess, words []string, _ error) bool {
	from, walDir, to, tree := words[1], words[2], words[3], s.Host.Tree()
	revision, err := strconv.ParseInt(words[4], 10, 64)
	if m.lose == nil || err != nil {
		return false
	}
	snapshots := filepath.Join(from, datadir.MemberName, datadir.SnapshotName)
	data := boot.Data(tree, from, walDir, cmp.Or(LogDir(s), freshPath(s, "no-log")), snapshots,
		s.Logger())
	open := func(path string) (unlocked, error) {
		s.Flags.DataDir, s.Flags.WALDir = path, ""
		d, err := s.OpenDir(false)
		return unlocked{d}, err
	}
	err = Offline(s, func() error {
		past, err := data.At(offline.Moment{Revision: revision})
		if err != nil {
			return err
		}
		return datadir.Make(tree, to, open, func(d unlocked) error {
			_, err := boot.WindBack(tree, d.Dir, past,
				offline.Refounding{Cluster: s.Cluster.Setup.Node.ClusterID})
			return err
		})
	})
	if err != nil {
		s.Cluster.Failf("each way out that a message names helps", "%s: %s: %v", s.Name, words[0],
			err)
	}
	s.Flags.DataDir = to
	m.lose(revision)
	return true
}
