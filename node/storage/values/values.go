// Package values stores large key-values in files, so that a member need not hold them in memory.
// The state machine knows the location (statemachine.Piece) and checksum of each. Snapshots
// reference pieces without repeating their bytes, so these files are primary data. Damaged data is
// reported, and never returned. A truncated or missing file loses only its own pieces.
//
// The caller decides which values to store, and which are garbage. It copies the live pieces out of
// a mostly dead file, and removes the file once no snapshot references it.
//
// Concurrency: any goroutine may call ReadExtent, ReadPacked, Unpack, StoredReader, HasSize, List
// and Rescue. The other methods have one caller at a time, and may run concurrently with reads.
//
// # Format
//
// A file is named values-<number as 16 hex digits>.val. One process writes it sequentially, and it
// is immutable afterwards. It is a sequence of frames. All numbers are little-endian:
//
//	 0     4        8      9
//	+-----+--------+------+---------+
//	| CRC | length | kind | payload |
//	+-----+--------+------+---------+
//	  u32   u32      u8     length
//
//	CRC  CRC-32C of cluster, member, file number, frame offset (u64 each), and all bytes after
//	     the CRC, so a frame from another position or member is rejected
//
//	kind          payload
//	1 header      "detcdVAL", version u32, zero u32, cluster u64, member u64, number u64; always
//	              and only the first frame
//	2 plain       a value, which is an encoded mvccpb.KeyValue
//	3 compressed  a value as a Zstandard frame (RFC 8878)
//	4 delta       CRC-32C of the base value u32, then the operations; see delta.go
//
// A piece is a frame with a value. It counts once a snapshot references it, and snapshots are
// written after the file's fsync. After a crash, the bytes after the last such piece are undefined,
// and are never read. So corruption need not be distinguished from a torn write.
package values

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/klauspost/compress/zstd"

	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/store"
)

const (
	filePrefix = "values-"
	fileSuffix = ".val"
	magic      = "detcdVAL"
	version    = format.Values

	// DefaultFileBytes is the default of Options.FileBytes.
	DefaultFileBytes = 64 << 20
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	order      = binary.LittleEndian
)

// Errors to test for with errors.Is.
var (
	// ErrFormat is returned for a file with an unknown format version.
	ErrFormat = errors.New("values: unknown format version")
	// ErrClosed is returned by every call after Close.
	ErrClosed = errors.New("values: closed")
)

// Options tune the files. Zero means the default.
type Options struct {
	// FileBytes is the size at which a new file is started.
	FileBytes int64
	// ExtraOpenFiles is how many files stay open in addition to the first 64.
	ExtraOpenFiles int
	// PlainBytes is the total size of the files up to which values are stored as they are, if the
	// disk has ample space. Compression costs more CPU time than the rest of a put, and saves
	// little in a small store.
	PlainBytes int64
}

// Files manages the value files on one disk.
type Files struct {
	disk            port.Disk
	id              wal.Identity
	options         Options
	table           atomic.Pointer[[]*file] // sorted by number; copy-on-write
	handles         handleCache
	inFlight        inFlight
	closed          atomic.Bool
	decoder         *zstd.Decoder
	writer          writer
	packer          packer
	bulk            *bulkPacker // nil before BeginBulk
	lastPreexisting uint32      // this process created the files with higher numbers
}

// file is a readable value file.
type file struct {
	number uint32
	bytes  atomic.Int64            // file size
	slot   *atomic.Pointer[handle] // caches the open handle
}

// File describes a value file.
type File struct {
	Number uint32
	Bytes  int64 // file size
}

var _ store.ValueFiles = (*Files)(nil)

// Open lists the value files on a disk. It reads none of them: a value is verified when it is read.
func Open(d port.Disk, id wal.Identity, o Options) (*Files, error) {
	if o.FileBytes < 0 {
		return nil, fmt.Errorf("values: invalid file size %d", o.FileBytes)
	}
	o.FileBytes = cmp.Or(o.FileBytes, DefaultFileBytes)
	names, err := d.List()
	if err != nil {
		return nil, fmt.Errorf("values: list: %w", err)
	}
	var table []*file
	last := uint32(0)
	for _, name := range names {
		number, ok := parseName(name)
		if !ok {
			continue
		}
		size, err := sizeOf(d, name)
		if err != nil {
			return nil, err
		}
		vf := &file{number: number}
		vf.bytes.Store(size)
		table = append(table, vf)
		last = max(last, number)
	}
	slices.SortFunc(table, func(a, b *file) int { return cmp.Compare(a.number, b.number) })
	decoder, err := newDecoder()
	if err != nil {
		return nil, err
	}
	f := &Files{disk: d, id: id, options: o, decoder: decoder, packer: packer{decoder: decoder}}
	f.handles.slots = make([]atomic.Pointer[handle], minOpenFiles.Get()+max(0, o.ExtraOpenFiles))
	for i, vf := range table {
		vf.slot = &f.handles.slots[i%len(f.handles.slots)]
	}
	f.table.Store(&table)
	f.writer.lastNumber = last
	f.lastPreexisting = last
	return f, nil
}

// Name returns the name of a file.
func Name(number uint32) string { return fmt.Sprintf("%s%016x%s", filePrefix, number, fileSuffix) }

// IsFile reports whether name is that of a value file.
func IsFile(name string) bool {
	_, ok := parseName(name)
	return ok
}

func parseName(name string) (number uint32, ok bool) {
	rest, ok := strings.CutPrefix(name, filePrefix)
	if !ok {
		return 0, false
	}
	if rest, ok = strings.CutSuffix(rest, fileSuffix); !ok {
		return 0, false
	}
	n, err := strconv.ParseUint(rest, 16, 64)
	if err != nil || n == 0 || n > math.MaxUint32 {
		return 0, false
	}
	return uint32(n), name == Name(uint32(n))
}

func sizeOf(d port.Disk, name string) (int64, error) {
	f, err := d.Open(name)
	if err != nil {
		return 0, fmt.Errorf("values: open %s: %w", name, err)
	}
	size, err := f.Size()
	if e := f.Close(); err == nil {
		err = e
	}
	if err != nil {
		return 0, fmt.Errorf("values: size of %s: %w", name, err)
	}
	return size, nil
}

// List returns the files, oldest first.
func (f *Files) List() []File {
	table := *f.table.Load()
	all := make([]File, len(table))
	for i, vf := range table {
		all[i] = File{Number: vf.number, Bytes: vf.bytes.Load()}
	}
	return all
}

// HasSize reports whether a file exists and has at least the given size. It does no I/O.
func (f *Files) HasSize(number uint32, bytes int64) bool {
	vf := f.find(number)
	return vf != nil && vf.bytes.Load() >= bytes
}

// find returns the file with the given number, or nil.
func (f *Files) find(number uint32) *file {
	table := *f.table.Load()
	if i, ok := search(table, number); ok {
		return table[i]
	}
	return nil
}

func search(table []*file, number uint32) (int, bool) {
	return slices.BinarySearchFunc(table, number, func(f *file, n uint32) int {
		return cmp.Compare(f.number, n)
	})
}

func corrupt(number uint32, off int64, reason string) error {
	return &wal.CorruptError{File: Name(number), Offset: off, Reason: reason}
}
