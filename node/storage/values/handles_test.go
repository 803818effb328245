//go:build !wasm

package values

import (
	"bytes"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine/store"
)

// Readers go on while the lane writes, and moves values out of files that it removes.
func TestReadPiece_WhileOthersWriteMoveAndRemove(t *testing.T) {
	const keys, readers, rounds = 40, 4, 30
	real, err := disk.Open(t.TempDir(), disk.Options{})
	must(t, err)
	d := &counting{Disk: real}
	f, err := Open(d, testID, Options{FileBytes: 4 << 10})
	must(t, err)
	value := func(key int) []byte { return mixed(500+key*50, uint32(key)) }
	var now [keys]atomic.Pointer[store.Extent]
	for key := range now {
		p := writeOne(t, f, value(key))
		now[key].Store(&p)
	}
	var wait sync.WaitGroup
	var stop atomic.Bool
	var reads, gone atomic.Int64
	for r := range readers {
		wait.Go(func() {
			for i := r; !stop.Load(); i++ {
				key := i * 7 % keys
				p := now[key].Load()
				got, err := f.ReadExtent(*p, len(value(key)), nil)
				switch {
				case errors.Is(err, wal.ErrCorrupt) && now[key].Load() != p:
					gone.Add(1)
				case err != nil || !bytes.Equal(got, value(key)):
					t.Errorf("key %d: %d bytes, %v", key, len(got), err)
					return
				}
				reads.Add(1)
			}
		})
	}
	for range rounds {
		oldest := f.List()[0].Number
		for key := range now {
			if p := now[key].Load(); p.File == oldest {
				copies, err := f.Copy([]store.Extent{*p})
				must(t, err)
				now[key].Store(&copies[0])
			}
		}
		must(t, f.Sync())
		must(t, f.Remove(oldest))
	}
	stop.Store(true)
	wait.Wait()
	must(t, f.Close())
	if open, late := d.open.Load(), d.late.Load(); open != 0 || late != 0 {
		t.Errorf("%d files are still open, %d were used after their end", open, late)
	}
	t.Logf("%d reads, %d of them too late, %d files open", reads.Load(), gone.Load(), d.most.Load())
}

func TestFiles_FewAreOpen(t *testing.T) {
	real, err := disk.Open(t.TempDir(), disk.Options{})
	must(t, err)
	d := &counting{Disk: real}
	f, err := Open(d, testID, Options{FileBytes: 1})
	must(t, err)
	var pieces []store.Extent
	for i := range 200 {
		pieces = append(pieces, writeOne(t, f, fmt.Append(nil, "value ", i)))
	}
	must(t, f.Sync())
	for range 2 {
		for i, p := range pieces {
			expect(t, f, p, fmt.Append(nil, "value ", i))
			expect(t, f, p, fmt.Append(nil, "value ", i))
		}
	}
	if most := d.most.Load(); most > int64(len(f.handles.slots))+2 { // one is written, one opened
		t.Errorf("%d files were open at once", most)
	}
	must(t, f.Close())
	if d.open.Load() != 0 {
		t.Errorf("%d files are still open", d.open.Load())
	}
}
