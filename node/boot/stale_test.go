package boot

import (
	"errors"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/world"
)

func TestVerdict_RefusesUntilTheDataIsReplaced(t *testing.T) {
	nothing := func(*Start) error { return nil }
	fillWAL := func(s *Start) error {
		disk := s.FileSystem.Disk(s.Dir.LogPath())
		log, _, err := wal.Open(disk, s.openedAs.OfLog(), wal.Options{SegmentBytes: 1 << 16})
		if err != nil {
			return err
		}
		err = log.Write(wal.Batch{HardState: &raftpb.HardState{Term: new(uint64(2))}})
		return errors.Join(err, log.Close())
	}
	replace := func(s *Start) error {
		return WriteIdentity(s.FileSystem, s.Dir.Notes(), Identity{Self: newID, Cluster: s.openedAs.Cluster})
	}
	force := func(s *Start) error {
		s.ForceNewCluster = true
		return nil
	}
	forgottenForce := func(s *Start) error {
		return errors.Join(force(s), s.WriteNote(forcedName, forcedText))
	}
	damage := func(s *Start) error { return s.FileSystem.Write(s.verdictPath(), "") }
	for name, c := range map[string]struct {
		failure error
		then    func(*Start) error
		want    error
	}{
		"wiped": {membership.ErrBootstrapped, nothing,
			membership.ErrBootstrapped},
		"wiped, once replaced":     {membership.ErrRemoved, nothing, membership.ErrBootstrapped},
		"wiped, forced":            {membership.ErrBootstrapped, force, membership.ErrBootstrapped},
		"wiped, data copied back":  {membership.ErrBootstrapped, fillWAL, nil},
		"wiped, repaired":          {membership.ErrBootstrapped, replace, nil},
		"old copy":                 {core.ErrStaleData, fillWAL, core.ErrStaleData},
		"old copy, replaced":       {core.ErrStaleData, replace, nil},
		"old copy, forced":         {core.ErrStaleData, force, nil},
		"old copy, forgotten flag": {core.ErrStaleData, forgottenForce, core.ErrStaleData},
		"damaged verdict":          {core.ErrStaleData, damage, datadir.ErrNote},
		"a peer may be at fault":   {core.ErrDataLost, nothing, nil},
	} {
		host := world.New(1, nil).AddHost(1, 0)
		host.Begin()
		tree := host.Tree()
		unlocked := datadir.Options{Lock: func(string) error { return nil }}
		s := &Start{FileSystem: tree, Logger: &twoPeers{},
			OpenDir: func() (*datadir.Dir, error) { return datadir.Open(tree, "/data", unlocked) },
			Flags: Flags{Name: "a", DataDir: "/data", AdvertisePeerURLs: []string{"http://a:1"},
				InitialCluster: "a=http://a:1,b=http://b:1,c=http://c:1"}}
		who, err := s.Begin(nil)
		if err != nil {
			t.Fatal(err)
		}
		s.openedAs = who
		if err := errors.Join(s.RecordFailure(c.failure), c.then(s)); err != nil {
			t.Fatal(err)
		}
		if _, err := s.Begin(nil); !errors.Is(err, c.want) || err != nil && Repairable(tree, err) {
			t.Errorf("%s: the next start returns %v, want %v", name, err, c.want)
		}
	}
}
