package server

import (
	"testing"

	"github.com/detcd/detcd/netio/server/metrics"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world"
)

// Whoever waits for a start is told how much of the data is read.
func TestProgress_FollowsWhatIsRead(t *testing.T) {
	p := &startProgress{}
	expect := func(want string) {
		t.Helper()
		if got := p.describe(); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
	files := world.NewDisk()
	files.Put("reach", make([]byte, 100))
	files.Put("wal-1.seg", make([]byte, 3<<20))
	files.Put("a.snap", make([]byte, 4<<20))
	read := func(d port.Disk, name string, n int) {
		t.Helper()
		f, err := d.Open(name)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if _, err := f.ReadAt(make([]byte, n), 0); err != nil {
			t.Fatal(err)
		}
	}
	log, snapshots := metrics.New(0).Disks(files, files, p.observeRead)
	expect("the member is starting")
	read(log, "wal-1.seg", 2<<20)
	read(snapshots, "reach", 100)
	expect("the member is starting: it has read 2 MiB of its WAL")
	read(snapshots, "a.snap", 1<<20)
	expect("the member is starting: it has loaded 25 % of a snapshot of 4 MiB")
	read(snapshots, "a.snap", 3<<20)
	expect("the member is starting: it has loaded 100 % of a snapshot of 4 MiB")
	p.running.Store(true)
	expect("")
}
