package fault

import (
	"cmp"
	"fmt"
	"path/filepath"

	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault/damage"
	"github.com/detcd/detcd/sim/scenario/stocketcd"
	"github.com/detcd/detcd/sim/world/prng"
)

// The operator stops a member, and mistakenly moves or removes files, or changes flags. The
// operator then follows the advice in its errors (remedies.go). No data may be lost.

// mistake is an operator error on a member that has not started since.
type mistake struct {
	description string
	movedWALDir string // the WAL's new --wal-dir, if it was moved
	refusals    int
	// onLoss, unless nil, permits advice that loses data, and receives the last remaining revision.
	onLoss func(revision int64)
}

// mistakeKinds lists the operator errors. apply reports whether it had any effect.
var mistakeKinds = []struct {
	description string
	apply       func(in *Injector, s *cluster.Replica, m *mistake, rng *prng.Source) bool
}{
	{"is restarted with the wrong --wal-dir", setWrongWALDir},
	{"has its WAL moved", moveWAL},
	{"has only member/ moved elsewhere", moveMemberDir},
	{"has its data directory removed", removeDataDir},
	{"has metadata files deleted or truncated", damageMetadataFiles},
	{"has etcd started on its data directory", startStockEtcd},
	{"has --repair-from-peers toggled", toggleRepair},
}

// newOperatorErrors also gives some members a separate --wal-dir.
func newOperatorErrors(in *Injector) actions {
	maybeSeparateWAL := func(s *cluster.Replica) {
		if s.Starts == 0 && DisksOf(s).operatorRNG.Permille(400) {
			s.Flags.WALDir = filepath.FromSlash("/log")
		}
	}
	for _, s := range in.Replicas {
		maybeSeparateWAL(s)
	}
	in.On.ReplicaAdded.Add(maybeSeparateWAL)
	return persistent(in, injectOperatorError)
}

func injectOperatorError(in *Injector, f *injection) bool {
	s, k := f.runningMember("who"), mistakeKinds[f.intn("what", len(mistakeKinds))]
	powerLoss, rng := f.boolean("power", 300), f.forkRNG("hurry")
	if s == nil || !isHealthy(s) {
		return false
	}
	s.Crash(powerLoss)
	if m := (&mistake{description: k.description}); k.apply(in, s, m, rng) {
		in.Story.Highlight("operator error: %s %s", s.Name, k.description)
		DisksOf(s).mistake = m
	}
	s.StartSoon()
	return true
}

// freshPath returns an unused path.
func freshPath(s *cluster.Replica, name string) string {
	return filepath.FromSlash(fmt.Sprintf("/%s-%d", name, s.Cluster.Stamp()))
}

// LogDir returns the WAL directory of a member whose flags are correct.
func LogDir(s *cluster.Replica) string {
	dir, _ := datadir.FindLog(s.Host.Tree(), cmp.Or(s.Flags.WALDir, s.Flags.DataDir))
	return dir
}

func memberDir(s *cluster.Replica) string {
	return filepath.Join(s.Flags.DataDir, datadir.MemberName)
}

func setWrongWALDir(_ *Injector, s *cluster.Replica, _ *mistake, _ *prng.Source) bool {
	if s.Flags.WALDir != "" {
		s.Flags.WALDir = ""
	} else {
		s.Flags.WALDir = freshPath(s, "another")
	}
	s.Flags.RepairFromPeers = false // it would treat the WAL as lost
	return true
}

func moveWAL(_ *Injector, s *cluster.Replica, m *mistake, rng *prng.Source) bool {
	m.movedWALDir = freshPath(s, "moved")
	s.Flags.RepairFromPeers = false
	to := m.movedWALDir
	if rng.Permille(500) {
		to = filepath.Join(to, datadir.LogName)
	}
	return s.Host.Tree().Move(LogDir(s), to) == nil
}

// moveMemberDir moves only member/ to a new data directory, as many scripts do.
func moveMemberDir(_ *Injector, s *cluster.Replica, _ *mistake, _ *prng.Source) bool {
	from := memberDir(s)
	s.Flags.DataDir = freshPath(s, "volume")
	return s.Host.Tree().Move(from, memberDir(s)) == nil
}

// removeDataDir deletes the data directory, or only member/. A separate WAL directory survives, and
// may have all that the member needs.
func removeDataDir(in *Injector, s *cluster.Replica, _ *mistake, rng *prng.Source) bool {
	if !in.ledger.Draw(in.ledger.IfWiped(s)) {
		return false
	}
	if s.Flags.WALDir == "" {
		in.recordWipe(s, s.Host.Save())
	} else {
		damage.RecordCorruption(s)
		s.MayBeDamaged = true
		s.Flags.ForceNewCluster = false // the record of its use is lost, and the WAL is not
	}
	return s.Host.Tree().RemoveAll([]string{s.Flags.DataDir, memberDir(s)}[rng.Intn(2)]) == nil
}

// damageMetadataFiles deletes or truncates the dispensable text files of a data directory.
func damageMetadataFiles(_ *Injector, s *cluster.Replica, _ *mistake, rng *prng.Source) bool {
	tree, truncate := s.Host.Tree(), rng.Permille(500)
	for _, path := range []string{
		filepath.Join(memberDir(s), datadir.FormatName),
		filepath.Join(memberDir(s), boot.IdentityName),
		filepath.Join(s.Flags.DataDir, datadir.FormatName),
	} {
		switch text, err := tree.Read(path); {
		case err != nil || rng.Permille(500):
		case truncate:
			_ = tree.Write(path, text[:rng.Intn(len(text)+1)]) // it exists
		default:
			_ = tree.Remove(path)
		}
	}
	return true
}

func startStockEtcd(in *Injector, s *cluster.Replica, _ *mistake, _ *prng.Source) bool {
	if served, err := stocketcd.Start(s.Host.Tree(), s.Flags.DataDir, s.Flags.WALDir); served ||
		err != nil {
		in.Failf("stock etcd does nothing to the data of detcd",
			"it serves clients of %s: %v, error %v", s.Name, served, err)
	}
	return true
}

// toggleRepair toggles --repair-from-peers, which has no effect until the member's data is lost.
func toggleRepair(in *Injector, s *cluster.Replica, _ *mistake, _ *prng.Source) bool {
	s.Flags.RepairFromPeers = !s.Flags.RepairFromPeers && in.MembersChange()
	return in.MembersChange()
}
