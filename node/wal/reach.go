package wal

import (
	"errors"
	"fmt"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/format"
)

// Reach says how far a log is known to be durable, and what its state is there. It is kept in a
// file of its own, away from the log (see ReachFile). So a log that is missing, was cut short or is
// another member's is noticed: it does not lead up to the reach. It is written while the member
// runs, and not only at clean stops, as most damage comes with a crash.
type Reach struct {
	Identity    Identity
	Incarnation uint64
	// Seq, Offset, Batch and CRC are a place in the log: the segment, where its next record went, the last batch before that and the CRC of
	// that batch's last record (or of the segment's header, where that is newer). Seq 0: nothing was written yet.
	Seq    uint64
	Offset int64
	Batch  uint64
	CRC    uint32
	// Last, Commit and Snapshot are the last entry's index, the commit index and the snapshot mark's index as of then.
	Last, Commit, Snapshot uint64
}

// A reach file is four slots, each at the beginning of a page of its own, so that no write touches two of them:
//
//	 0     4         8       16        24       32            40    48       56      64    72     80       88
//	+-----+---------+-------+---------+--------+-------------+-----+--------+-------+-----+------+--------+----------+
//	| CRC | version | count | cluster | member | incarnation | seq | offset | batch | crc | last | commit | snapshot |
//	+-----+---------+-------+---------+--------+-------------+-----+--------+-------+-----+------+--------+----------+
//
// All numbers are little-endian. The CRC is a CRC-32C over all that follows it. Of the slots that are intact, the one with the highest count
// counts. Each write goes into one slot, which the caller chooses. The caller leaves the newest synced slot alone until another one is synced, so at
// least one slot can always be read.
const (
	ReachName          = "reach"
	ReachSlots         = 4
	watermarkTemp      = "reach.tmp"
	watermarkPageBytes = 4096
	watermarkVersion   = format.Reach
	watermarkSlotBytes = 96
)

// watermarkAdvice says what an operator can do about a damaged reach file.
const watermarkAdvice = "This file records the WAL's durable watermark. Remove it only if you are sure " +
	"that the WAL is complete: the next start recreates it"

// ReachFile is an open reach file. Put is for one caller at a time and Sync for another one; the two may overlap.
type ReachFile struct {
	writeFile, syncFile port.File
	count               uint64
	buf                 [watermarkSlotBytes]byte
}

// ReadReach reads the reach file on a disk; nil if there is none, a CorruptError if no slot of it
// is intact, or if it is not as long as it was made: then the newest slot may be gone, and with it
// what it knew of the log.
func ReadReach(d port.Disk) (*Reach, error) {
	r, _, _, err := readWatermark(d)
	return r, err
}

var markWatermarkSlotTorn = mark.New("a start finds a slot damaged of the note how far the log reaches")

// readWatermark also returns the count of the slot that counts, and the slot that is to be written next: the oldest.
func readWatermark(d port.Disk) (watermark *Reach, count uint64, next int, err error) {
	f, err := d.Open(ReachName)
	if errors.Is(err, port.ErrNotExist) {
		return nil, 0, 0, nil
	}
	if err != nil {
		return nil, 0, 0, fmt.Errorf("wal: open %s: %w", ReachName, err)
	}
	if size, err := f.Size(); err != nil || size < ReachSlots*watermarkPageBytes {
		if err == nil {
			err = &CorruptError{File: ReachName, Offset: size, Reason: fmt.Sprintf("it is truncated: it has %d of %d bytes. %s", size, ReachSlots*watermarkPageBytes, watermarkAdvice)}
		}
		return nil, 0, 0, errors.Join(err, f.Close())
	}
	oldest := ^uint64(0)
	for slot := range ReachSlots {
		var b [watermarkSlotBytes]byte
		// A slot that can't be read is treated like a damaged one: another slot may be intact.
		n, readErr := f.ReadAt(b[:], int64(slot)*watermarkPageBytes)
		if n < len(b) || !slotIntact(b[:]) {
			if n < len(b) && readErr != nil {
				err = readErr
			}
			markWatermarkSlotTorn.HitIf(n == len(b) && order.Uint64(b[8:]) != 0)
			if oldest > 0 {
				oldest, next = 0, slot
			}
			continue
		}
		if v := order.Uint32(b[4:]); v != watermarkVersion {
			return nil, 0, 0, errors.Join(fmt.Errorf("%w %d: %s", ErrFormat, v, ReachName), f.Close())
		}
		slotCount := order.Uint64(b[8:])
		if watermark == nil || slotCount > count {
			watermark, count = parseWatermark(b[:]), slotCount
		}
		if slotCount < oldest {
			oldest, next = slotCount, slot
		}
	}
	if closeErr := f.Close(); closeErr != nil {
		return nil, 0, 0, fmt.Errorf("wal: close %s: %w", ReachName, closeErr)
	}
	if watermark == nil {
		reason := "it has no intact slot"
		if err != nil {
			reason += fmt.Sprintf(" (%v)", err)
		}
		reason += ". " + watermarkAdvice
		return nil, 0, 0, &CorruptError{File: ReachName, Reason: reason}
	}
	return watermark, count, next, nil
}

func slotIntact(b []byte) bool { return order.Uint32(b) == crcOf(b[4:]) && order.Uint64(b[8:]) > 0 }

func parseWatermark(b []byte) *Reach {
	var v [10]uint64
	for i := range v {
		v[i] = order.Uint64(b[16+8*i:])
	}
	return &Reach{Identity: Identity{v[0], v[1]}, Incarnation: v[2], Seq: v[3], Offset: int64(v[4]), Batch: v[5], CRC: uint32(v[6]),
		Last: v[7], Commit: v[8], Snapshot: v[9]}
}

// OpenReach opens the reach file on a disk, or makes it, and writes r into it. When it returns, r is durable. durable is the slot that holds r: the
// caller must leave it alone until another slot was synced.
func OpenReach(d port.Disk, r Reach) (f *ReachFile, durable int, err error) {
	old, count, next, err := readWatermark(d)
	if err != nil {
		return nil, 0, err
	}
	f = &ReachFile{count: count}
	name := ReachName
	if old == nil {
		name = watermarkTemp
		err = createWatermarkTemp(d)
	}
	if err == nil {
		f.writeFile, err = d.Open(name)
	}
	if err != nil {
		return nil, 0, fmt.Errorf("wal: open %s: %w", name, err)
	}
	if err = f.Put(next, r); err == nil {
		if err = f.writeFile.Sync(); err != nil {
			err = fmt.Errorf("wal: sync %s: %w", name, err)
		}
	}
	if err == nil && old == nil {
		err = renameWatermarkTemp(d)
	}
	if err == nil {
		f.syncFile, err = d.Open(ReachName)
	}
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	return f, next, nil
}

// createWatermarkTemp makes an empty file under a temporary name, in the place of one that was left over.
func createWatermarkTemp(d port.Disk) error {
	if err := d.Remove(watermarkTemp); err != nil && !errors.Is(err, port.ErrNotExist) {
		return err
	}
	f, err := d.Create(watermarkTemp, ReachSlots*watermarkPageBytes)
	if err != nil {
		return err
	}
	return f.Close()
}

func renameWatermarkTemp(d port.Disk) error {
	if err := d.Rename(watermarkTemp, ReachName); err != nil {
		return fmt.Errorf("wal: rename %s: %w", watermarkTemp, err)
	}
	if err := d.SyncDir(); err != nil {
		return fmt.Errorf("wal: sync directory: %w", err)
	}
	return nil
}

// Put writes r into a slot, without a sync. r survives the end of the process; it may be lost in a loss of power. What r claims must be durable
// already.
func (f *ReachFile) Put(slot int, r Reach) error {
	f.count++
	b := f.buf[:]
	order.PutUint32(b[4:], watermarkVersion)
	for i, v := range [...]uint64{f.count, r.Identity.Cluster, r.Identity.Member, r.Incarnation, r.Seq, uint64(r.Offset), r.Batch, uint64(r.CRC),
		r.Last, r.Commit, r.Snapshot} {
		order.PutUint64(b[8+8*i:], v)
	}
	order.PutUint32(b, crcOf(b[4:]))
	if _, err := f.writeFile.WriteAt(b, int64(slot)*watermarkPageBytes); err != nil {
		return fmt.Errorf("wal: write %s: %w", ReachName, err)
	}
	return nil
}

// Sync makes durable what Put has written before.
func (f *ReachFile) Sync() error {
	if err := f.syncFile.Sync(); err != nil {
		return fmt.Errorf("wal: sync %s: %w", ReachName, err)
	}
	return nil
}

// Close closes the file. It does not sync.
func (f *ReachFile) Close() error {
	var errs []error
	for _, file := range []port.File{f.writeFile, f.syncFile} {
		if file == nil {
			continue
		}
		if err := file.Close(); err != nil {
			errs = append(errs, fmt.Errorf("wal: close %s: %w", ReachName, err))
		}
	}
	return errors.Join(errs...)
}
