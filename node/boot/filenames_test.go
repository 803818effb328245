package boot

import (
	"errors"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/world"
)

// A start without its data directory looks like a bootstrap. It must not migrate the WAL of a
// cluster that can still be rolled back.
func TestFileNames_AnUnmountedDataDirLeavesTheWALDirAlone(t *testing.T) {
	s, who := beginFounder(t, "/wal")
	log, _, err := wal.Open(s.FileSystem.Disk(s.Dir.LogPath()), who.OfLog(),
		wal.Options{SegmentBytes: 1 << 16})
	if err != nil {
		t.Fatal(err)
	}
	err = log.Write(wal.Batch{HardState: &raftpb.HardState{Term: new(uint64(2))}})
	if err := errors.Join(err, log.Close()); err != nil {
		t.Fatal(err)
	}
	config := core.Config{Bootstrap: who.InitialMembers}
	if err := s.chooseFileNames(&config, &node.Ports{}); err != nil {
		t.Fatal(err)
	}
	if marked := s.FileSystem.Exists("/wal/detcd-format3.wal"); marked || config.NewFileNames {
		t.Errorf("older builds are locked out: %t; segments get renamed: %t", marked,
			config.NewFileNames)
	}
}

// beginFounder begins the first start of one of three founding members.
func beginFounder(t *testing.T, walDir string) (*Start, Identity) {
	t.Helper()
	host := world.New(1, nil).AddHost(1, 0)
	host.Begin()
	tree := host.Tree()
	s := &Start{FileSystem: tree, Logger: &twoPeers{},
		Flags: Flags{Name: "a", DataDir: "/data", WALDir: walDir,
			AdvertisePeerURLs: []string{"http://a:1"},
			InitialCluster:    "a=http://a:1,b=http://b:1,c=http://c:1"}}
	s.OpenDir = func() (*datadir.Dir, error) {
		return datadir.Open(tree, s.DataDir, datadir.Options{WALDir: walDir, WALPath: walDir,
			Lock: func(string) error { return nil }})
	}
	who, err := s.Begin(nil)
	if err != nil {
		t.Fatal(err)
	}
	return s, who
}
