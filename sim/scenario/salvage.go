package scenario

import (
	"errors"
	"fmt"
	"strings"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
)

// At the end of a run, one byte of a member's WAL is corrupted, and its cluster is lost.
// offline.ReadIntact must recover a state that the cluster had.

// corruptDisk is a disk on which one byte is corrupt or unreadable.
type corruptDisk struct {
	port.Disk
	name       string
	offset     int64
	unreadable bool
}

type corruptFile struct {
	port.File
	corruptDisk
}

var errBadSector = errors.New("this sector can't be read")

// Open implements port.Disk.
func (d corruptDisk) Open(name string) (port.File, error) {
	f, err := d.Disk.Open(name)
	if err != nil || name != d.name {
		return f, err
	}
	return &corruptFile{f, d}, nil
}

// ReadAt implements port.File.
func (f *corruptFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	i := f.offset - off
	switch {
	case i < 0 || i >= int64(n):
		return n, err
	case f.unreadable:
		return int(i), errBadSector
	}
	p[i] ^= 0x10
	return n, err
}

// lastIntactIndex returns the last entry of the complete batches before the corrupt byte. It
// returns 0 if that entry's term is below the snapshot's, as a later leader has replaced it.
func (d *corruptDisk) lastIntactIndex(snapshotTerm uint64) (last uint64) {
	var pending uint64
	_ = wal.Dump(d.Disk, func(r wal.Record) error {
		if r.File == d.name && r.Offset+r.Bytes > d.offset {
			return errBadSector // stops the dump
		}
		switch {
		case r.Entry != nil && r.Entry.GetTerm() < snapshotTerm:
			pending = 0
		case r.Entry != nil:
			pending = r.Entry.GetIndex()
		case r.Kind == "snapshot" && strings.HasSuffix(r.Text, "true"): // entries were discarded
			pending = 0
		}
		if r.Last {
			last = pending
		}
		return nil
	})
	return last
}

// Salvage checks the recovery of the intact prefix of a damaged WAL.
func Salvage(r *Run) {
	if !r.begin(true) {
		return
	}
	rng := r.World.Stream("salvage")
	s := shuffled(r.Present(), rng)[0]
	log := s.Host.Disk("wal").Durable()
	summary, err := wal.Verify(log)
	if err != nil {
		r.Failf("recoverability", "the WAL of %s does not verify: %v", s.Name, err)
		return
	}
	bad := corruptDisk{Disk: log, name: summary.Segments[rng.Below(uint64(len(summary.Segments)))]}
	bad.offset, bad.unreadable = int64(rng.Below(uint64(summary.Stop.Offset))), rng.Below(2) == 0
	failf := func(format string, args ...any) {
		r.Failf(invariantSalvage, "%s, whose %s is bad at offset %d: %s", s.Name, bad.name, bad.offset, fmt.Sprintf(format, args...))
	}
	salvaged, err := offline.ReadIntact(core.Config{}, node.Ports{WALDisk: bad, SnapshotDisk: s.Host.Disk("snap").Durable()})
	switch {
	case errors.Is(err, offline.ErrNothingLeft) && summary.Snapshot.Index == 0:
		return // the damage is at the start of the WAL
	case err != nil:
		failf("%v", err)
		return
	}
	r.Story.Highlight("a corrupted copy of a WAL is salvaged offline")
	r.Counts.Salvaged++
	hash, known := r.Checks.States.At(salvaged.Index)
	intact := bad.lastIntactIndex(summary.Snapshot.Term)
	switch {
	case salvaged.Index < summary.Snapshot.Index:
		failf("it ends with entry %d, before the snapshot of entry %d: %v", salvaged.Index, summary.Snapshot.Index, salvaged.Damage)
	case salvaged.Index < intact:
		failf("it ends with entry %d, but the WAL is intact up to entry %d: %v",
			salvaged.Index, intact, salvaged.Damage)
	case salvaged.Damage != nil && !strings.Contains(salvaged.Damage.Error(), "wal-"):
		failf("the error does not name the WAL: %v", salvaged.Damage)
	case salvaged.Index == salvaged.Committed && known && hash != salvaged.StateHash():
		failf("the state after entry %d differs from the cluster's", salvaged.Index)
	}
}
