// Package values keeps large key-values in files, so that a member need not hold them in memory.
// The state machine knows where each of them lies (statemachine.Piece), and what its checksum is.
// Snapshots name pieces, and do not repeat their bytes. So these files are data that must not be
// lost: what is damaged is named and refused. A file that is cut or missing costs the pieces that
// were there, and no more.
//
// The caller decides which values go there and what is garbage. It copies what it still needs out
// of a file that is mostly garbage, and removes the file once no snapshot names anything there.
//
// Concurrency: ReadPiece, ReadPacked, Unpack, Reaches, List and Rescue are for any goroutine. All else is
// for one caller at a time, who may work while others read.
//
// # Format
//
// A file is called values-<number as 16 hex digits>.val. One run of the program writes it from its
// beginning to its end, and nobody changes it afterwards. It is a sequence of frames, all numbers
// little-endian:
//
//	 0     4        8      9
//	+-----+--------+------+---------+
//	| CRC | length | kind | payload |
//	+-----+--------+------+---------+
//	  u32   u32      u8     length
//
//	CRC  CRC-32C of cluster, member, number of the file, offset of the frame (u64 each), and all
//	     that follows the CRC: so a frame of another place, or of another member, does not pass
//
//	kind          payload
//	1 header      "detcdVAL", version u32, zero u32, cluster u64, member u64, number u64; the first
//	              frame, and only that
//	2 plain       a value: a key-value, which is an encoded mvccpb.KeyValue
//	3 compressed  a value as a frame of Zstandard (RFC 8878)
//	4 difference  CRC-32C of another value u32, and how this one is made of it: see difference.go
//
// A piece is a frame with a value. It counts once a snapshot names it, which is written after the
// sync of the file. What lies behind the last such piece may be anything after a crash, and nobody
// reads it. So damage and a torn write need not be told apart.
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

	"github.com/detcd/detcd/interleave/atomic"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

const (
	filePrefix = "values-"
	fileSuffix = ".val"
	magic      = "detcdVAL"
	version    = format.Values

	// DefaultFileBytes is where a new file is begun when Options says nothing.
	DefaultFileBytes = 64 << 20
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	order      = binary.LittleEndian
)

// Errors that are told apart with errors.Is.
var (
	// ErrFormat: a file is of a format version that this software does not know.
	ErrFormat = errors.New("values: unknown format version")
	// ErrClosed is returned by every call after Close.
	ErrClosed = errors.New("values: closed")
)

// Options tune the files. Zero means the default.
type Options struct {
	// FileBytes is the size from which on a file takes no more values.
	FileBytes int64
}

// Files are the files of values on one disk.
type Files struct {
	disk            port.Disk
	id              wal.Identity
	options         Options
	table           atomic.Pointer[[]*file] // by number; a table is never changed, but replaced
	handles         handleCache
	inFlight        inFlight
	closed          atomic.Bool
	decoder         *zstd.Decoder
	writer          writer
	packer          packer
	lastPreexisting uint32 // files of higher numbers are of this run
}

// file is one file of values that somebody can read.
type file struct {
	number uint32
	bytes  atomic.Int64            // its size
	slot   *atomic.Pointer[handle] // where it stays open
}

// File is what List tells of a file.
type File struct {
	Number uint32
	Bytes  int64 // its size
}

var (
	_ statemachine.ValueFiles  = (*Files)(nil)
	_ statemachine.PackedFiles = (*Files)(nil)
)

// Open finds the files of values on a disk. It reads none of them: whether a value is intact shows
// when it is read.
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
	for i, vf := range table {
		vf.slot = &f.handles.slots[i%len(f.handles.slots)]
	}
	f.table.Store(&table)
	f.writer.lastNumber, f.lastPreexisting = last, last
	return f, nil
}

// Name returns the name of a file.
func Name(number uint32) string { return fmt.Sprintf("%s%016x%s", filePrefix, number, fileSuffix) }

// IsFile says whether a file of that name has values.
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

// Reaches says whether a file is there, and has at least so many bytes. It reads nothing.
func (f *Files) Reaches(number uint32, bytes int64) bool {
	vf := f.find(number)
	return vf != nil && vf.bytes.Load() >= bytes
}

// find returns the file of a number, or nil.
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
