package boot

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/world"
)

// flakyMachine fails one listing, open or read: the one that takes left to 0.
type flakyMachine struct {
	*world.Tree
	left       int
	openFailed bool
}

func (m *flakyMachine) fails() bool {
	m.left--
	return m.left == 0
}

func (m *flakyMachine) Disk(dir string) port.Disk { return flakyDisk{m.Tree.Disk(dir), m} }

type flakyDisk struct {
	port.Disk
	machine *flakyMachine
}

var errFlaky = errors.New("input/output error")

func (d flakyDisk) List() ([]string, error) {
	if d.machine.fails() {
		return nil, errFlaky
	}
	return d.Disk.List()
}

func (d flakyDisk) Open(name string) (port.File, error) {
	if d.machine.fails() {
		d.machine.openFailed = true
		return nil, errFlaky
	}
	f, err := d.Disk.Open(name)
	if err != nil {
		return nil, err
	}
	return flakyFile{f, d.machine}, nil
}

type flakyFile struct {
	port.File
	machine *flakyMachine
}

func (f flakyFile) ReadAt(p []byte, offset int64) (int, error) {
	if f.machine.fails() {
		return 0, world.ErrUnreadable
	}
	return f.File.ReadAt(p, offset)
}

// An unreadable WAL may have data, but Open may then read it, and start an empty member.
func TestBegin_AReadErrorEvadesNoRefusal(t *testing.T) {
	for name, forbid := range map[string]func(*Start) error{
		"set-aside": func(s *Start) error { return s.FileSystem.Write(s.setAsideMarker(), "") },
		"verdict":   func(s *Start) error { return s.RecordFailure(membership.ErrBootstrapped) },
	} {
		for failAt := 1; ; failAt++ {
			s, m := startWithEmptyWAL(t)
			if err := forbid(s); err != nil {
				t.Fatal(err)
			}
			m.left = failAt
			_, err := s.Begin(nil)
			if err == nil {
				t.Errorf("operation %d fails, and the member starts despite the %s", failAt, name)
			}
			if m.openFailed && Repairable(m, err) {
				t.Errorf("operation %d is a failed open, but counts as damage: %v", failAt, err)
			}
			if m.left > 0 {
				break
			}
		}
	}
}

func TestRecordFailure_AReadErrorLosesNoVerdict(t *testing.T) {
	for failAt, reached := 1, true; reached; failAt++ {
		s, m := startWithEmptyWAL(t)
		m.left = failAt
		if err := s.RecordFailure(membership.ErrRemoved); err != nil {
			t.Fatal(err)
		}
		reached = m.left <= 0
		m.left = 0
		if _, err := s.Begin(nil); !errors.Is(err, membership.ErrBootstrapped) {
			t.Errorf("operation %d has failed, and the next start gives %v", failAt, err)
		}
	}
}

// startWithEmptyWAL returns the start of an initial member that has written no entry yet.
func startWithEmptyWAL(t *testing.T) (*Start, *flakyMachine) {
	t.Helper()
	dir := filepath.FromSlash("/data")
	free := datadir.Options{Lock: func(string) error { return nil },
		Unlock: func() error { return nil }}
	host := world.New(1, nil).AddHost(1, 0)
	host.Begin()
	m := &flakyMachine{Tree: host.Tree()}
	s := &Start{FileSystem: m, Logger: &twoPeers{},
		OpenDir: func() (*datadir.Dir, error) { return datadir.Open(m, dir, free) },
		Flags: Flags{Name: "a", DataDir: dir, AdvertisePeerURLs: []string{"http://a:1"},
			InitialCluster: "a=http://a:1,b=http://b:1,c=http://c:1"}}
	var err error
	s.openedAs, err = s.Begin(nil)
	if err != nil {
		t.Fatal(err)
	}
	log, _, err := wal.Open(m.Disk(s.Dir.LogPath()), s.openedAs.OfLog(),
		wal.Options{SegmentBytes: 1 << 16})
	if err != nil {
		t.Fatal(err)
	}
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
	return s, m
}
