package boot

import (
	"errors"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/datadir"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/sim/world"
)

func TestVerdict_RefusesUntilTheDataIsReplaced(t *testing.T) {
	nothing := func(*Start) error { return nil }
	fillWAL := func(s *Start) error {
		disk := s.Machine.Disk(s.Dir.LogPath())
		log, _, err := wal.Open(disk, s.openedAs.OfLog(), wal.Options{SegmentBytes: 1 << 16})
		if err != nil {
			return err
		}
		err = log.Write(wal.Batch{HardState: &raftpb.HardState{Term: new(uint64(2))}})
		return errors.Join(err, log.Close())
	}
	replace := func(s *Start) error {
		return WriteIdentity(s.Machine, s.Dir.Notes(), Identity{Self: newID, Cluster: s.openedAs.Cluster})
	}
	force := func(s *Start) error {
		s.ForceNewCluster = true
		return nil
	}
	forgottenForce := func(s *Start) error {
		return errors.Join(force(s), s.WriteNote(forcedName, forcedText))
	}
	damage := func(s *Start) error { return s.Machine.Write(s.verdictPath(), "") }
	for name, c := range map[string]struct {
		failure error
		then    func(*Start) error
		want    error
	}{
		"wiped":                    {node.ErrBootstrapped, nothing, node.ErrBootstrapped},
		"wiped, once replaced":     {node.ErrRemoved, nothing, node.ErrBootstrapped},
		"wiped, forced":            {node.ErrBootstrapped, force, node.ErrBootstrapped},
		"wiped, data copied back":  {node.ErrBootstrapped, fillWAL, nil},
		"wiped, repaired":          {node.ErrBootstrapped, replace, nil},
		"old copy":                 {node.ErrStaleData, fillWAL, node.ErrStaleData},
		"old copy, replaced":       {node.ErrStaleData, replace, nil},
		"old copy, forced":         {node.ErrStaleData, force, nil},
		"old copy, forgotten flag": {node.ErrStaleData, forgottenForce, node.ErrStaleData},
		"damaged verdict":          {node.ErrStaleData, damage, datadir.ErrNote},
		"a peer may be at fault":   {node.ErrDataLost, nothing, nil},
	} {
		host := world.New(1, nil).AddHost(1, 0)
		host.Begin()
		tree := host.Tree()
		unlocked := datadir.Options{Lock: func(string) error { return nil }}
		s := &Start{Machine: tree, Logger: &twoPeers{},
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
