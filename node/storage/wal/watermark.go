package wal

import (
	"errors"
	"fmt"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/format"
)

// Watermark is the durable watermark of the WAL, with the WAL's state at that position. It is
// stored apart from the WAL (see WatermarkFile), so a missing, truncated or foreign WAL is
// detected: it does not contain the watermark. It is written continually, not only at a clean
// shutdown, as most damage comes with a crash.
type Watermark struct {
	Identity    Identity
	Incarnation uint64
	// Seq, Offset, Batch and CRC are a position: the segment, the offset of its next record, the
	// preceding batch, and the CRC of that batch's last record (or of the segment's header, if that
	// is newer). Seq is 0 if nothing was written yet.
	Seq    uint64
	Offset int64
	Batch  uint64
	CRC    uint32
	// Last, Commit and Snapshot are the last index, commit index and snapshot index at that
	// position.
	Last, Commit, Snapshot uint64
}

// WatermarkName is the name of the watermark file, which has WatermarkSlots slots. Each starts its
// own page, so that no write touches two:
//
//	offset  field
//	0       CRC u32, version u32
//	8       count u64
//	16      u64s: cluster, member, incarnation, seq, offset, batch, crc, last, commit, snapshot
//
// All numbers are little-endian. The CRC is the CRC-32C of the rest of the slot. The valid slot
// with the highest count is current. The caller chooses the slot for each write. It must not
// overwrite the newest synced slot until another is synced, so that one slot is always readable.
const (
	WatermarkName      = "reach"
	WatermarkSlots     = 4
	watermarkTemp      = "reach.tmp"
	watermarkPageBytes = 4096
	watermarkVersion   = format.Watermark
	watermarkSlotBytes = 96
)

// watermarkAdvice is the advice to an operator about a damaged watermark file.
const watermarkAdvice = "This file records the WAL's durable watermark. Remove it only if you are sure " +
	"that the WAL is complete: the next start recreates it"

// WatermarkFile is an open watermark file. Put and Sync each have one caller at a time, and may run
// concurrently.
type WatermarkFile struct {
	writeFile, syncFile port.File
	closed              bool
	count               uint64
	buf                 [watermarkSlotBytes]byte
}

// ReadWatermark reads the watermark file, and returns nil if there is none. It returns a
// CorruptError if no slot is valid, or if the file is truncated, since the newest slot may then be
// lost.
func ReadWatermark(d port.Disk) (*Watermark, error) {
	r, _, _, err := readWatermark(d)
	return r, err
}

var markWatermarkSlotTorn = mark.New("startup finds a damaged slot in the watermark file")

// readWatermark also returns the current slot's count, and the oldest slot, which is written next.
func readWatermark(d port.Disk) (watermark *Watermark, count uint64, next int, err error) {
	f, err := d.Open(WatermarkName)
	if errors.Is(err, port.ErrNotExist) {
		return nil, 0, 0, nil
	}
	if err != nil {
		return nil, 0, 0, fmt.Errorf("wal: open %s: %w", WatermarkName, err)
	}
	if size, err := f.Size(); err != nil || size < WatermarkSlots*watermarkPageBytes {
		if err == nil {
			err = &CorruptError{File: WatermarkName, Offset: size, Reason: fmt.Sprintf("it is truncated: it has %d of %d bytes. %s", size, WatermarkSlots*watermarkPageBytes, watermarkAdvice)}
		}
		return nil, 0, 0, errors.Join(err, f.Close())
	}
	oldest := ^uint64(0)
	for slot := range WatermarkSlots {
		var b [watermarkSlotBytes]byte
		// Treat an unreadable slot as damaged: another slot may be valid.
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
			return nil, 0, 0, errors.Join(fmt.Errorf("%w %d: %s", ErrFormat, v, WatermarkName), f.Close())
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
		return nil, 0, 0, fmt.Errorf("wal: close %s: %w", WatermarkName, closeErr)
	}
	if watermark == nil {
		reason := "it has no intact slot"
		if err != nil {
			reason += fmt.Sprintf(" (%v)", err)
		}
		reason += ". " + watermarkAdvice
		return nil, 0, 0, &CorruptError{File: WatermarkName, Reason: reason}
	}
	return watermark, count, next, nil
}

func slotIntact(b []byte) bool { return order.Uint32(b) == crcOf(b[4:]) && order.Uint64(b[8:]) > 0 }

func parseWatermark(b []byte) *Watermark {
	var v [10]uint64
	for i := range v {
		v[i] = order.Uint64(b[16+8*i:])
	}
	return &Watermark{Identity: Identity{v[0], v[1]}, Incarnation: v[2], Seq: v[3], Offset: int64(v[4]), Batch: v[5], CRC: uint32(v[6]),
		Last: v[7], Commit: v[8], Snapshot: v[9]}
}

// OpenWatermark opens or creates the watermark file, and durably writes r. durable is the slot that
// holds r. The caller must not overwrite it until another slot is synced.
func OpenWatermark(d port.Disk, r Watermark) (f *WatermarkFile, durable int, err error) {
	old, count, next, err := readWatermark(d)
	if err != nil {
		return nil, 0, err
	}
	f = &WatermarkFile{count: count}
	name := WatermarkName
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
		f.syncFile, err = d.Open(WatermarkName)
	}
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	return f, next, nil
}

// createWatermarkTemp creates an empty temporary file, replacing any leftover.
func createWatermarkTemp(d port.Disk) error {
	if err := d.Remove(watermarkTemp); err != nil && !errors.Is(err, port.ErrNotExist) {
		return err
	}
	f, err := d.Create(watermarkTemp, WatermarkSlots*watermarkPageBytes)
	if err != nil {
		return err
	}
	return f.Close()
}

func renameWatermarkTemp(d port.Disk) error {
	if err := d.Rename(watermarkTemp, WatermarkName); err != nil {
		return fmt.Errorf("wal: rename %s: %w", watermarkTemp, err)
	}
	if err := d.SyncDir(); err != nil {
		return fmt.Errorf("wal: sync directory: %w", err)
	}
	return nil
}

// Put writes r to a slot without an fsync, so r survives a process exit but maybe not a power loss.
// The WAL must already be durable up to r.
func (f *WatermarkFile) Put(slot int, r Watermark) error {
	f.count++
	b := f.buf[:]
	order.PutUint32(b[4:], watermarkVersion)
	for i, v := range [...]uint64{f.count, r.Identity.Cluster, r.Identity.Member, r.Incarnation, r.Seq, uint64(r.Offset), r.Batch, uint64(r.CRC),
		r.Last, r.Commit, r.Snapshot} {
		order.PutUint64(b[8+8*i:], v)
	}
	order.PutUint32(b, crcOf(b[4:]))
	if _, err := f.writeFile.WriteAt(b, int64(slot)*watermarkPageBytes); err != nil {
		return fmt.Errorf("wal: write %s: %w", WatermarkName, err)
	}
	return nil
}

// Sync makes earlier calls of Put durable.
func (f *WatermarkFile) Sync() error {
	if err := f.syncFile.Sync(); err != nil {
		return fmt.Errorf("wal: sync %s: %w", WatermarkName, err)
	}
	return nil
}

// Close closes the file, unless it is closed. It does not sync.
func (f *WatermarkFile) Close() error {
	if f.closed {
		return nil
	}
	f.closed = true
	var errs []error
	for _, file := range []port.File{f.writeFile, f.syncFile} {
		if file == nil {
			continue
		}
		if err := file.Close(); err != nil {
			errs = append(errs, fmt.Errorf("wal: close %s: %w", WatermarkName, err))
		}
	}
	return errors.Join(errs...)
}
