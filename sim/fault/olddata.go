package fault

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/node/storage/legacytest"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/setup"
	"github.com/detcd/detcd/sim/world/prng"
)

// PickOldData starts some clusters on the data directories of detcd 0.1.0.
func PickOldData(in *Injector) {
	permille := 150
	if in.Setup.Kind == setup.KindMembership {
		permille = 300
	}
	drawn := prng.New(in.Setup.Seed, "old data").Permille(permille) && in.Setup.OlderBuilds
	if drawn || in.Setup.OldData {
		UseOldData(in)
	}
}

// UseOldData makes the cluster one that detcd 0.1.0 has bootstrapped. So its members must convert
// their directories and raise the format version, and it has no history id or disk ids. An initial
// member that misses the first election has never run, and starts empty.
func UseOldData(in *Injector) {
	in.Setup.OldData = true
	in.Story.Say("the cluster was bootstrapped by detcd 0.1.0")
	elected := false
	in.On.Elected.Add(func(*cluster.Process) { elected = true })
	in.On.Starting.Add(func(s *cluster.Replica) {
		if elected || s.Starts > 0 || s.Joins != nil || s.Host.Tree().Exists(s.Flags.DataDir) {
			return
		}
		if err := writeOldDir(s); err != nil {
			panic(fmt.Sprintf("sim: write the old data directory of %s: %v", s.Name, err))
		}
	})
}

// writeOldDir writes a data directory in the legacy layout.
func writeOldDir(s *cluster.Replica) error {
	tree, dir, config := s.Host.Tree(), s.Flags.DataDir, s.Config()
	member := filepath.Join(dir, datadir.MemberName)
	place, walDir := "inside", member
	if s.Flags.WALDir != "" {
		place, walDir = "outside", s.Flags.WALDir
	}
	return errors.Join(tree.MakeDir(member), tree.MakeDir(walDir),
		tree.Write(filepath.Join(dir, datadir.FormatName),
			"detcd data directory\nformat 1\nwal "+place+"\n"),
		tree.Write(filepath.Join(dir, boot.IdentityName),
			fmt.Sprintf("cluster %x\nmember %x\n", config.ClusterID, uint64(config.ID))),
		legacytest.WriteLog(tree.Disk(filepath.Join(walDir, datadir.LogName)), config))
}
