//go:build detcd_interleave

package values

import (
	"errors"
	"testing"

	"github.com/detcd/detcd/internal/interleave/explore"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/world"
)

// Readers meet a lane that moves a value, removes its file, and closes all in the end. Each reads
// the value, or is told that the file was removed. No file is closed under a reader, and none stays
// open.
func TestInterleave_ReadersOfFilesThatGo(t *testing.T) {
	explore.Run(t, 4000, func(s *explore.Schedule) {
		d := &counting{Disk: world.NewDisk()}
		f, err := Open(d, testID, Options{FileBytes: 1})
		must(t, err)
		value := []byte("the value")
		pieces, _, err := f.Write([]Value{{KeyValue: value}, {KeyValue: value}}, true)
		must(t, err)
		if s.Draw(2) == 0 {
			f.handles.evictAll() // as where there are more files than places
		}
		s.Explore()
		for range 2 {
			s.Go("reader", func() {
				for _, p := range pieces {
					got, err := f.ReadExtent(p, len(value), nil)
					gone := errors.Is(err, wal.ErrCorrupt) || errors.Is(err, ErrClosed)
					if string(got) != string(value) && !gone {
						s.Errorf("read %q, %v", got, err)
					}
				}
			})
		}
		if err := f.Remove(pieces[0].File); err != nil {
			s.Errorf("remove: %v", err)
		}
		if s.Draw(2) == 0 {
			s.Wait()
			if open := d.open.Load(); open > 2 {
				s.Errorf("%d files are open, and there is one, to be read and written", open)
			}
		}
		if err := f.Close(); err != nil {
			s.Errorf("close: %v", err)
		}
		s.Wait()
		if open, late := d.open.Load(), d.late.Load(); open != 0 || late != 0 {
			s.Errorf("%d files are still open, %d were used after their end", open, late)
		}
	})
}
