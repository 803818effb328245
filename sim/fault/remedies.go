package fault

import (
	"cmp"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
)

// advice is a remedy that a startup error recommends to the operator.
type advice struct {
	pattern *regexp.Regexp
	// apply follows the advice, given the pattern's submatches. It returns false if the advice does
	// not fit the member's state.
	apply func(s *cluster.Replica, m *mistake, match []string, refusal error) bool
	mark  *mark.Mark
}

func newAdvice(summary, pattern string, apply func(*cluster.Replica, *mistake, []string, error) bool) advice {
	return advice{regexp.MustCompile("(?s)" + pattern), apply,
		mark.Rare("an operator follows advice " + summary)}
}

// knownAdvice lists the remedies that the simulated operator recognizes. An error that names none
// of them fails the run.
var knownAdvice = []advice{
	newAdvice("to use the original --wal-dir", `start without --wal-dir|start with --wal-dir=(\S+), or move it`,
		func(s *cluster.Replica, _ *mistake, match []string, _ error) bool {
			s.Flags.WALDir = match[1]
			return true
		}),
	newAdvice("to set --wal-dir to the moved WAL", "set --wal-dir to its new location",
		func(s *cluster.Replica, m *mistake, _ []string, _ error) bool {
			s.Flags.WALDir = cmp.Or(m.movedWALDir, s.Flags.WALDir)
			return m.movedWALDir != ""
		}),
	{
		pattern: regexp.MustCompile("If the WAL is lost, create that directory"),
		apply: func(s *cluster.Replica, m *mistake, _ []string, _ error) bool {
			return m.onLoss != nil && s.Host.Tree().MakeDir(s.Flags.WALDir) == nil
		},
		mark: mark.Staged("an operator follows advice to create a lost --wal-dir"),
	},
	newAdvice("to remove a metadata file", `(\S*(?:FORMAT|IDENTITY))\b.*remove (?:it|this file)`,
		func(s *cluster.Replica, _ *mistake, match []string, _ error) bool {
			return s.Host.Tree().Remove(match[1]) == nil
		}),
	newAdvice("to restore the intact revisions",
		"`detcdutl restore --from (\\S+?)(?: --from-wal-dir (\\S+))? --data-dir (\\S+) --to-revision (\\d+)`",
		restoreToRevision),
	newAdvice("to restore a backup", "Restore a backup: `detcdutl snapshot restore",
		func(s *cluster.Replica, m *mistake, _ []string, _ error) bool {
			if m.onLoss != nil {
				s.Flags.DataDir, s.Flags.WALDir = freshPath(s, "anew"), "" // there is no backup
				m.onLoss(0)
			}
			return m.onLoss != nil
		}),
}

// maxRefusals is how often a member may refuse to start while its operator follows the advice.
const maxRefusals = 8

var operatorErrorExit = cluster.AllowedExit{
	Exemption: skips.OperatorError.Name,
	Applies: func(s *cluster.Replica, err error, starting bool) bool {
		m := DisksOf(s).mistake
		if !starting || m == nil {
			return false
		}
		m.refusals++
		if m.refusals > maxRefusals {
			s.Cluster.Failf("each way out that a message names helps",
				"%s %s, and does not start although its operator follows the advice: %v", s.Name, m.description, err)
		} else if !m.followAdvice(s, err) {
			s.Cluster.Failf("a refusal names a way out",
				"%s %s. Its error has no applicable advice: %v", s.Name, m.description, err)
		}
		return true
	},
}

// followAdvice applies one remedy that the error names. It reports whether any was applicable.
func (m *mistake) followAdvice(s *cluster.Replica, refusal error) bool {
	if !s.Flags.RepairFromPeers && strings.Contains(refusal.Error(), "this member is not finished") {
		s.Flags.RepairFromPeers = true // it was set for one start only
		return true
	}
	first := DisksOf(s).operatorRNG.Intn(len(knownAdvice))
	for _, a := range slices.Concat(knownAdvice[first:], knownAdvice[:first]) {
		match := a.pattern.FindStringSubmatch(refusal.Error())
		if match == nil {
			continue
		}
		if a.apply(s, m, match, refusal) {
			s.Cluster.Story.Say("the operator of %s follows the advice %q", s.Name, match[0])
			a.mark.Hit()
			return true
		}
	}
	return false
}

// MayLose lets the operator of a sole member follow advice that loses data. description names the
// damage. onLoss receives the last revision that the advice claims to save.
func MayLose(s *cluster.Replica, description string, onLoss func(revision int64)) {
	DisksOf(s).mistake = &mistake{description: description, onLoss: onLoss}
}

// Offline runs a command on the files of a stopped member. If the host loses power meanwhile, the
// command runs again.
func Offline(s *cluster.Replica, command func() error) (err error) {
	DisksOf(s).durableWAL = nil // the command may write a new WAL
	rng, crashAt := DisksOf(s).operatorRNG, -1
	if n, crashes := rng.Intn(30), rng.Permille(300); crashes {
		crashAt = n
	}
	for completed := false; !completed; crashAt = -1 {
		s.Host.Begin()
		if completed = s.Host.RunWithCrash(crashAt, func() { err = command() }); !completed {
			s.Cluster.Story.Say("%s loses power during the command, which is retried", s.Name)
		}
		s.Host.Crash(!completed)
	}
	return err
}

// nopCloseDir adapts a data directory for datadir.Make.
type nopCloseDir struct{ *datadir.Dir }

// Close implements datadir.Opened.
func (nopCloseDir) Close() error { return nil }

// restoreToRevision follows the advice to restore the intact revisions.
func restoreToRevision(s *cluster.Replica, m *mistake, match []string, _ error) bool {
	revision, err := strconv.ParseInt(match[4], 10, 64)
	if m.onLoss == nil || err != nil {
		return false
	}
	if err := RestoreToRevision(s, match[1], match[2], match[3], revision); err != nil {
		s.Cluster.Failf("each way out that a message names helps", "%s: %s: %v", s.Name, match[0],
			err)
	}
	m.onLoss(revision)
	return true
}

// RestoreToRevision builds the data directory to from the state at a revision, as `detcdutl
// restore` does. The member's next start uses it.
func RestoreToRevision(s *cluster.Replica, from, walDir, to string, revision int64) error {
	tree := s.Host.Tree()
	snapshots := filepath.Join(from, datadir.MemberName, datadir.SnapshotName)
	data := boot.Data(tree, from, walDir, cmp.Or(LogDir(s), freshPath(s, "no-log")), snapshots,
		s.Logger())
	open := func(path string) (nopCloseDir, error) {
		s.Flags.DataDir = path
		s.Flags.WALDir = ""
		d, err := s.OpenDir(false)
		return nopCloseDir{d}, err
	}
	defer func() { s.Flags.DataDir = to }()
	return Offline(s, func() error {
		state, err := data.At(offline.RecoveryTarget{Revision: revision})
		if err != nil {
			return err
		}
		return datadir.Make(tree, to, open, func(d nopCloseDir) error {
			_, err := boot.RecoverToPoint(tree, d.Dir, state,
				offline.NewClusterOptions{Cluster: s.Cluster.Setup.Node.ClusterID})
			return err
		})
	})
}
