package fault

import (
	"errors"
	"path/filepath"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/datadir"
	"github.com/detcd/detcd/sim/cluster"
)

// listenToVerdicts checks that a member which has found its disks stale never starts on them again.
func listenToVerdicts(r *Injector) {
	r.On.Failed.Add(func(p *cluster.Process, err error) {
		if errors.Is(err, node.ErrBootstrapped) || errors.Is(err, node.ErrStaleData) {
			DisksOf(p.Seat).condemned = true
		}
	})
	r.On.Started.Add(func(p *cluster.Process) {
		if DisksOf(p.Seat).condemned {
			r.Failf("a verdict survives a restart",
				"%s has found its disks stale, and starts on them again", p.Seat.Name)
		}
	})
}

// eraseVerdict deletes the record of a verdict, as an ephemeral volume does at each restart. Without
// that no run would reach the defences that lie behind the verdict.
func eraseVerdict(s *cluster.Seat) {
	s.Cluster.Story.Say("%s loses the record that its disks are stale", s.Name)
	path := filepath.Join(s.Flags.DataDir, datadir.MemberName, datadir.StaleName)
	_ = s.Host.Tree().Remove(path) // it may be gone already
	DisksOf(s).condemned = false
}
