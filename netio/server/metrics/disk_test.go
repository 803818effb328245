package metrics

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/sim/world"
)

// Each write is told of, and each snapshot that was written to when it is closed.
func TestWriteObserver_TellsOfWritesAndFiles(t *testing.T) {
	var writes []int
	files := 0
	disk := observedDisk{Disk: world.NewDisk(), onWrite: func(n int, _ time.Duration) { writes = append(writes, n) }, onClose: func(_, _ time.Duration) { files++ }}
	f, err := disk.Create(snapshot.Name(1, 1), 0)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"one", "twelve"} {
		if _, err := f.WriteAt([]byte(text), 0); err != nil {
			t.Fatal(err)
		}
	}
	if err := f.Sync(); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	if f, err = disk.Open(snapshot.Name(1, 1)); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil { // nothing was written
		t.Fatal(err)
	}
	if f, err = disk.Create("reach", 0); err != nil {
		t.Fatal(err)
	}
	_, err = f.WriteAt([]byte("x"), 0)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(writes, []int{3, 6, 1}) || files != 1 {
		t.Errorf("writes of %v bytes, %d files; want [3 6 1] and 1", writes, files)
	}
}
