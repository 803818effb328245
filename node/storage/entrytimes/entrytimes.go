// Package entrytimes records the wall-clock times at which entries were applied, for point-in-time
// recovery. The caller decides on retention. No replicated state depends on these records. A
// lagging member records late times, so from format version Authors on, entries carry their
// proposal time.
//
// Concurrency: functions block on the Disk, and must not run concurrently, except for Read.
//
// # Format
//
// The files are called times-<index as 16 hex digits>.marks (.log before format.FileNames), and lie
// beside the snapshots. A file starts at the snapshot of that index, or at the start of the log
// (0). It is removed with the WAL after its snapshot. It is a sequence of marks, all numbers
// little-endian:
//
//	 0     4         8       16      24
//	+-----+---------+-------+-------+
//	| CRC | version | index | time  |
//	+-----+---------+-------+-------+
//	  u32   u32       u64     i64     in nanoseconds since 1970, UTC
//
//	CRC     CRC-32C of the 20 bytes after it
//
// A damaged mark is skipped, as a power loss can leave one.
package entrytimes

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/format"
)

const (
	filePrefix = "times-"
	fileSuffix = ".marks"
	oldSuffix  = ".log"
	markBytes  = 24
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	byteOrder  = binary.LittleEndian
)

// Mark records that Index was the applied index at a time.
type Mark struct {
	Index uint64
	At    time.Time
}

func (m Mark) append(b []byte) []byte {
	start := len(b)
	b = byteOrder.AppendUint32(append(b, 0, 0, 0, 0), format.Timeline)
	b = byteOrder.AppendUint64(byteOrder.AppendUint64(b, m.Index), uint64(m.At.UnixNano()))
	byteOrder.PutUint32(b[start:], crc32.Checksum(b[start+4:], castagnoli))
	return b
}

func decode(b []byte) (m Mark, ok bool) {
	if crc32.Checksum(b[4:], castagnoli) != byteOrder.Uint32(b) || byteOrder.Uint32(b[4:]) != format.Timeline {
		return m, false
	}
	return Mark{Index: byteOrder.Uint64(b[8:]), At: time.Unix(0, int64(byteOrder.Uint64(b[16:])))}, true
}

func fileName(snapshotIndex uint64) string {
	return fmt.Sprintf("%s%016x%s", filePrefix, snapshotIndex, fileSuffix)
}

func oldFileName(snapshotIndex uint64) string {
	return strings.TrimSuffix(fileName(snapshotIndex), fileSuffix) + oldSuffix
}

// open tries the old name first, so that a concurrent Rename can't hide the file.
func open(d port.Disk, snapshotIndex uint64) (port.File, error) {
	f, err := d.Open(oldFileName(snapshotIndex))
	if errors.Is(err, port.ErrNotExist) {
		return d.Open(fileName(snapshotIndex))
	}
	return f, err
}

// Rename gives all files their new names, durably. It may overlap RemoveBefore.
func Rename(d port.Disk) error {
	indexes, err := fileIndexes(d)
	if err != nil {
		return err
	}
	changed := false
	for _, index := range indexes {
		err := d.Rename(oldFileName(index), fileName(index))
		if err != nil && !errors.Is(err, port.ErrNotExist) {
			return fmt.Errorf("timeline: rename %s: %w", oldFileName(index), err)
		}
		changed = changed || err == nil
	}
	if !changed {
		return nil
	}
	return d.SyncDir()
}

// fileIndexes returns the snapshot indexes of the files, in order.
func fileIndexes(d port.Disk) (indexes []uint64, err error) {
	names, err := d.List()
	if err != nil {
		return nil, fmt.Errorf("timeline: list: %w", err)
	}
	for _, n := range names { // sorted
		hex, _, _ := strings.Cut(strings.TrimPrefix(n, filePrefix), ".")
		if index, err := strconv.ParseUint(hex, 16, 64); err == nil && (n == fileName(index) || n == oldFileName(index)) {
			indexes = append(indexes, index)
		}
	}
	return slices.Compact(indexes), nil
}

// Append durably appends marks to the file for a snapshot index, and creates it if necessary.
func Append(d port.Disk, snapshotIndex uint64, marks []Mark) error {
	file := fileName(snapshotIndex)
	var buf []byte
	for _, m := range marks {
		buf = m.append(buf)
	}
	f, err := open(d, snapshotIndex)
	isNew := errors.Is(err, port.ErrNotExist)
	if isNew {
		f, err = d.Create(file, 0)
	}
	if err != nil {
		return fmt.Errorf("timeline: open %s: %w", file, err)
	}
	size, err := f.Size()
	if err == nil {
		_, err = f.WriteAt(buf, size/markBytes*markBytes) // overwrites a torn mark
	}
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil && isNew {
		err = d.SyncDir()
	}
	if err != nil {
		return fmt.Errorf("timeline: write %s: %w", file, err)
	}
	return nil
}

// Read returns all marks in the order of writing. Their times may decrease, if the clock was set
// back.
func Read(d port.Disk) ([]Mark, error) {
	indexes, err := fileIndexes(d)
	if err != nil {
		return nil, err
	}
	var marks []Mark
	for _, index := range indexes {
		fileMarks, err := read(d, index, -1)
		if err != nil {
			return nil, err
		}
		marks = append(marks, fileMarks...)
	}
	return marks, nil
}

// maxLateMarks generously bounds the marks at the start of a file that precede its snapshot. They
// were made before the snapshot, and written after it.
const maxLateMarks = 64

// First returns the first mark at or after snapshotIndex in that snapshot's file. ok is false if
// there is none.
func First(d port.Disk, snapshotIndex uint64) (m Mark, ok bool, err error) {
	marks, err := read(d, snapshotIndex, maxLateMarks)
	if errors.Is(err, port.ErrNotExist) {
		return m, false, nil
	}
	if i := slices.IndexFunc(marks, func(m Mark) bool { return m.Index >= snapshotIndex }); err == nil && i >= 0 {
		return marks[i], true, nil
	}
	return m, false, err
}

// read returns the intact marks among a file's first limit, or among all if limit is negative.
func read(d port.Disk, snapshotIndex uint64, limit int64) (marks []Mark, err error) {
	f, err := open(d, snapshotIndex)
	if err != nil {
		return nil, fmt.Errorf("timeline: open %s: %w", fileName(snapshotIndex), err)
	}
	defer f.Close() // it was only read
	size, err := f.Size()
	if err != nil {
		return nil, fmt.Errorf("timeline: size of %s: %w", fileName(snapshotIndex), err)
	}
	n := size / markBytes
	if limit >= 0 {
		n = min(n, limit)
	}
	b := make([]byte, n*markBytes)
	if read, err := f.ReadAt(b, 0); read < len(b) {
		if err == nil || errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return nil, fmt.Errorf("timeline: read %s: %w", fileName(snapshotIndex), err)
	}
	for ; len(b) > 0; b = b[markBytes:] {
		if m, ok := decode(b[:markBytes]); ok {
			marks = append(marks, m)
		}
	}
	return marks, nil
}

// At returns the last mark that is not after t. ok is false if there is none.
func At(marks []Mark, t time.Time) (m Mark, ok bool) {
	for i := len(marks) - 1; i >= 0; i-- {
		if !marks[i].At.After(t) {
			return marks[i], true
		}
	}
	return m, false
}

// RemoveBefore removes the files of snapshots before index.
func RemoveBefore(d port.Disk, index uint64) error {
	indexes, err := fileIndexes(d)
	if err != nil {
		return err
	}
	for _, fileIndex := range indexes {
		if fileIndex >= index {
			break
		}
		for _, file := range []string{oldFileName(fileIndex), fileName(fileIndex)} {
			if err := d.Remove(file); err != nil && !errors.Is(err, port.ErrNotExist) {
				return fmt.Errorf("timeline: remove %s: %w", file, err)
			}
		}
	}
	return nil
}
