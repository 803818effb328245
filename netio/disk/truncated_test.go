package disk

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
)

func TestTruncatedSegment_CompletesNoSync(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	const size = 4 * zeroAheadBytes
	for name, test := range map[string]struct {
		cutTo, writeAt int64
		reopen, noSync bool
	}{
		"emptied":                       {writeAt: 1},
		"shortened":                     {cutTo: size - 1, writeAt: 1},
		"the write restores the size":   {writeAt: size - 1},
		"zeroing ahead restores it":     {writeAt: size - 100},
		"created by an earlier process": {writeAt: 1, reopen: true},
		"without fsync":                 {writeAt: 1, noSync: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			reported := make(chan error, 1)
			d, err := OpenDir(t.TempDir(), DirOptions{NoSync: test.noSync,
				ObserveShortage: func(_ string, err error) { reported <- err }})
			must(err)
			f, err := d.WAL().Create("segment", size)
			must(err)
			if test.reopen {
				must(f.Close())
				f, err = d.WAL().Open("segment")
				must(err)
			}
			defer f.Close()
			_, err = f.WriteAt([]byte("x"), 0)
			must(errors.Join(err, f.Sync()))

			must(os.Truncate(filepath.Join(d.LogPath(), "segment"), test.cutTo))
			_, err = f.WriteAt([]byte("y"), test.writeAt)
			must(err)
			synced := make(chan error, 1)
			go func() { synced <- f.Sync() }()
			select {
			case err := <-synced:
				t.Fatalf("the sync returned %v", err)
			case err := <-reported:
				if !strings.Contains(err.Error(), "truncated") {
					t.Errorf("reported %v", err)
				}
			}
			must(d.Close())
			if err := <-synced; !errors.Is(err, ErrFilesMissing) {
				t.Errorf("after Close the sync returned %v", err)
			}
		})
	}
}
