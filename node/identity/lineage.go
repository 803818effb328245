package identity

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
)

// This file stores the disk id and the cluster history of a member's files.
//
// The record is kept twice, beside the WAL and beside the snapshots. If either is lost, a repair
// can still identify the remaining data. A directory from before data format 13 has no record.
//
// The file "lineage" is replaced atomically. Its numbers are little-endian:
//
//	CRC-32C of the rest (4) | version (1) | final (1) | disk (8) | genesis
//
// All functions block.

// Name is the file's name on both disks.
const Name = "lineage"

const (
	version     = 1
	headerBytes = 4 + 1 + 1 + 8
	maxBytes    = 1 << 16
)

// Record is the content of the file.
type Record struct {
	// Disk is 0 until the member's first start.
	Disk DiskID
	// Genesis is the bootstrap proposal that the disk has voted for. With Final, it is the one that
	// began the disk's history.
	Genesis Genesis
	// Final is set just before the log is initialized.
	Final bool
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func (r Record) encode() []byte {
	b := []byte{0, 0, 0, 0, version, 0}
	if r.Final {
		b[5] = 1
	}
	b = binary.LittleEndian.AppendUint64(b, uint64(r.Disk))
	b = r.Genesis.Append(b)
	binary.LittleEndian.PutUint32(b, crc32.Checksum(b[4:], castagnoli))
	return b
}

func corrupt(reason string) error { return &wal.CorruptError{File: Name, Reason: reason} }

// ErrMissing means that a member with an admitted disk has no record. Without its history id it
// would reject all of its peers.
var ErrMissing = corrupt("both copies are missing")

func decode(b []byte) (Record, error) {
	if len(b) < headerBytes || binary.LittleEndian.Uint32(b) != crc32.Checksum(b[4:], castagnoli) {
		return Record{}, corrupt("checksum mismatch")
	}
	genesis, err := DecodeGenesis(b[headerBytes:])
	if err != nil || b[4] != version {
		return Record{}, corrupt("unknown layout")
	}
	return Record{
		Final:   b[5] != 0,
		Disk:    DiskID(binary.LittleEndian.Uint64(b[6:])),
		Genesis: genesis,
	}, nil
}

// Lineage is the result of Read.
type Lineage struct {
	Record
	// Exists reports that there is a record.
	Exists bool
	// Degraded reports that one copy is missing, damaged or outdated.
	Degraded bool
}

// Read returns an intact copy, and prefers the WAL's, which is written first. It fails if there is
// a copy but none is intact, or if the two disks belong to different data directories.
func Read(walDisk, snapshotDisk port.Disk) (Lineage, error) {
	a, errA := readCopy(walDisk)
	b, errB := readCopy(snapshotDisk)
	switch {
	case errA == nil && errB == nil:
		if a.Disk != b.Disk && a.Final && b.Final {
			return Lineage{},
				corrupt("the WAL and the snapshots are from different data directories")
		}
		return Lineage{Record: a, Exists: true, Degraded: !bytes.Equal(a.encode(), b.encode())}, nil
	case errA == nil:
		return Lineage{Record: a, Exists: true, Degraded: true}, nil
	case errB == nil:
		return Lineage{Record: b, Exists: true, Degraded: true}, nil
	case !errors.Is(errA, port.ErrNotExist):
		return Lineage{}, errA
	case !errors.Is(errB, port.ErrNotExist):
		return Lineage{}, errB
	}
	return Lineage{}, nil
}

func readCopy(d port.Disk) (Record, error) {
	f, err := d.Open(Name)
	if err != nil {
		return Record{}, err
	}
	defer f.Close() // it was only read
	size, err := f.Size()
	if err != nil {
		return Record{}, err
	}
	if size < headerBytes || size > maxBytes {
		return Record{}, corrupt(fmt.Sprintf("it has %d bytes", size))
	}
	b := make([]byte, size)
	if n, err := f.ReadAt(b, 0); n < len(b) {
		return Record{}, fmt.Errorf("read %s: %w", Name, err)
	}
	return decode(b)
}

// Write durably replaces both copies.
func Write(walDisk, snapshotDisk port.Disk, r Record) error {
	b := r.encode()
	if err := writeCopy(walDisk, b); err != nil {
		return err
	}
	return writeCopy(snapshotDisk, b)
}

func writeCopy(d port.Disk, b []byte) error {
	const temporary = Name + ".new"
	if err := d.Remove(temporary); err != nil && !errors.Is(err, port.ErrNotExist) {
		return err
	}
	f, err := d.Create(temporary, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(b, 0)
	if err == nil {
		err = f.Sync()
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := d.Rename(temporary, Name); err != nil {
		return err
	}
	return d.SyncDir()
}
