package boot

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/detcd/detcd/node/datadir"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world"
)

// flakyMachine fails one listing of a disk: the one that takes left to 0.
type flakyMachine struct {
	*world.Tree
	left int
}

type flakyDisk struct {
	port.Disk
	machine *flakyMachine
}

func (m *flakyMachine) Disk(dir string) port.Disk { return flakyDisk{m.Tree.Disk(dir), m} }

func (d flakyDisk) List() ([]string, error) {
	d.machine.left--
	if d.machine.left == 0 {
		return nil, errors.New("input/output error")
	}
	return d.Disk.List()
}

// An unreadable WAL may have data, but Open may then read it, and bootstrap an empty cluster.
func TestBegin_AReadErrorEvadesNoRefusal(t *testing.T) {
	dir := filepath.FromSlash("/data")
	free := datadir.Options{Lock: func(string) error { return nil },
		Unlock: func() error { return nil }}
	for failAt := 1; ; failAt++ {
		m := &flakyMachine{Tree: world.New(1, nil).AddHost(1, 0).Tree(), left: failAt}
		marker := filepath.Join(dir, datadir.SetAsideName)
		if err := errors.Join(m.MakeDir(dir), m.Write(marker, "")); err != nil {
			t.Fatal(err)
		}
		s := &Start{Machine: m, Logger: &twoPeers{},
			OpenDir: func() (*datadir.Dir, error) { return datadir.Open(m, dir, free) },
			Flags: Flags{Name: "a", DataDir: dir, InitialCluster: "a=http://a:1",
				AdvertisePeerURLs: []string{"http://a:1"}}}
		if _, err := s.Begin(nil); err == nil {
			t.Errorf("listing %d fails, and the member bootstraps after a set-aside", failAt)
		}
		if m.left > 0 {
			return
		}
	}
}
