package etcddb

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"math/bits"
	"slices"

	"github.com/detcd/detcd/internal/mark"
)

// ErrDamaged is wrapped by errors about a corrupt file. Their messages give the location.
var ErrDamaged = errors.New("the database file is damaged")

// File reads an etcd database file: a backup, or the database of a stopped etcd.
type File struct {
	in        io.ReaderAt
	pageSize  int64  // bytes
	root      uint64 // id of the root page
	pageCount uint64
}

// HasHash reports whether a file of n bytes ends with a hash, as a downloaded snapshot does.
func HasHash(n int64) bool { return n%512 == sha256.Size }

// Bounds of the page size, which is the OS page size of the machine that wrote the file.
const minPageBytes, maxPageBytes = 1 << 10, 1 << 16

// Open reads the meta pages of a file. size excludes any trailing hash.
func Open(in io.ReaderAt, size int64) (*File, error) {
	f := &File{in: in}
	latestTxID := uint64(0)
	openErr := ErrDamaged
	// The offset of the second meta page is the page size, which the first one records. The first
	// may be damaged, so try all sizes.
	for _, offset := range []int64{0, 1 << 10, 1 << 11, 1 << 12, 1 << 13, 1 << 14, 1 << 15, 1 << 16} {
		m, err := readMeta(in, offset)
		switch {
		case err != nil && offset == 0:
			openErr = err
		case err != nil, offset != 0 && offset != m.pageSize, f.pageSize != 0 && (m.pageSize != f.pageSize || m.txID <= latestTxID):
		default:
			f.pageSize = m.pageSize
			f.root = m.root
			f.pageCount = m.pageCount
			latestTxID = m.txID
		}
	}
	switch {
	case f.pageSize == 0:
		return nil, openErr
	case f.pageCount < firstDataPageID || f.pageCount > uint64(size/f.pageSize):
		return nil, fmt.Errorf("%w: expected %d pages of %d bytes, found %d bytes", ErrDamaged, f.pageCount, f.pageSize, size)
	}
	return f, nil
}

// meta is a decoded meta page.
type meta struct {
	pageSize              int64
	root, pageCount, txID uint64
}

func readMeta(in io.ReaderAt, offset int64) (m meta, err error) {
	b := make([]byte, pageHeaderBytes+metaBytes+8)
	if _, err := in.ReadAt(b, offset); err != nil && err != io.EOF {
		return m, fmt.Errorf("read the database file: %w", err)
	}
	b = b[pageHeaderBytes:]
	h := fnv.New64a()
	_, _ = h.Write(b[:metaBytes]) // never fails
	m = meta{
		pageSize: int64(binary.LittleEndian.Uint32(b[8:])), root: binary.LittleEndian.Uint64(b[16:]),
		pageCount: binary.LittleEndian.Uint64(b[40:]), txID: binary.LittleEndian.Uint64(b[48:]),
	}
	switch {
	case binary.LittleEndian.Uint32(b) != fileMagic || binary.LittleEndian.Uint32(b[4:]) != fileVersion:
		return m, fmt.Errorf("%w: no etcd database at byte %d", ErrDamaged, offset)
	case binary.LittleEndian.Uint64(b[metaBytes:]) != h.Sum64():
		return m, fmt.Errorf("%w: checksum mismatch in the meta page at byte %d", ErrDamaged, offset)
	case m.pageSize < minPageBytes || m.pageSize > maxPageBytes || bits.OnesCount64(uint64(m.pageSize)) != 1:
		return m, fmt.Errorf("%w: the meta page at byte %d has an invalid page size of %d bytes", ErrDamaged, offset, m.pageSize)
	}
	return m, nil
}

// Size returns the size of the allocated pages, in bytes.
func (f *File) Size() int64 { return int64(f.pageCount) * f.pageSize }

// Walk visits the buckets in name order. bucket returns a callback for the rows, in key order, or
// nil to skip the bucket. Keys and values are valid until the callback returns. Every page read is
// validated. Any error ends the walk.
func (f *File) Walk(bucket func(name string) func(key, value []byte) error) error {
	return f.walkFrom(nil, bucket)
}

// walkFrom is Walk, but skips a bucket's pages whose keys all precede from.
func (f *File) walkFrom(from []byte, bucket func(name string) func(key, value []byte) error) error {
	w := f.newWalker()
	return w.visit(f.root, 0, new(keyOrder), func(loc location, flags uint32, key, value []byte) error {
		name := string(key)
		if flags&bucketElement == 0 || len(value) < 16 {
			return loc.errorf("%q is not a bucket", name)
		}
		row := bucket(name)
		if row == nil {
			return nil
		}
		w.from = from
		defer func() { w.from = nil }()
		return w.visitBucket(loc, value, func(loc location, flags uint32, key, value []byte) error {
			if flags != 0 {
				return loc.errorf("unexpected bucket %q in bucket %s", key, name)
			}
			return row(key, value)
		})
	})
}

// Rows visits the rows of one bucket. A missing bucket has none.
func (f *File) Rows(bucket string, row func(key, value []byte) error) error {
	return f.rowsFrom(bucket, nil, row)
}

// rowsFrom is Rows, but may skip keys before from.
func (f *File) rowsFrom(bucket string, from []byte, row func(key, value []byte) error) error {
	return f.walkFrom(from, func(name string) func(key, value []byte) error {
		if name != bucket {
			return nil
		}
		return row
	})
}

// Last returns the last key of a bucket, or nil if it has none.
func (f *File) Last(bucket string) (last []byte, err error) {
	w := f.newWalker()
	err = w.visit(f.root, 0, new(keyOrder), func(loc location, _ uint32, name, value []byte) error {
		if string(name) != bucket || len(value) < 16 {
			return nil
		}
		w.lastOnly = true
		defer func() { w.lastOnly = false }()
		return w.visitBucket(loc, value, func(_ location, _ uint32, key, _ []byte) error {
			last = append(last[:0], key...)
			return nil
		})
	})
	return last, err
}

// location identifies a page in error messages.
type location struct {
	page     uint64
	pageSize int64
}

func (loc location) errorf(format string, args ...any) error {
	return fmt.Errorf("%w: page %d, at byte %d: %s", ErrDamaged, loc.page, int64(loc.page)*loc.pageSize, fmt.Sprintf(format, args...))
}

// keyOrder tracks the last visited key of a tree, to check the order.
type keyOrder struct {
	last    []byte
	started bool
}

// walker visits each page at most once.
type walker struct {
	*File
	seen []uint64 // a bit for each page
	// lastOnly restricts the walk to the last child of each branch.
	lastOnly bool
	// from skips the pages that end before this key.
	from []byte
	// free has the buffers of pages that have been visited.
	free [][]byte
}

func (f *File) newWalker() *walker { return &walker{File: f, seen: make([]uint64, f.pageCount/64+1)} }

// visitBucket visits the elements of a bucket, given its value in the root.
func (w *walker) visitBucket(loc location, value []byte, f elementFunc) error {
	if root := binary.LittleEndian.Uint64(value); root != 0 {
		return w.visit(root, 0, new(keyOrder), f)
	}
	return w.visitLeaf(loc, value[16:], new(keyOrder), f)
}

// elementFunc is called with the flags, key and value of a leaf element.
type elementFunc func(loc location, flags uint32, key, value []byte) error

// maxDepth exceeds the depth of any valid tree.
const maxDepth = 64

// readPage reads a page and its overflow pages.
func (w *walker) readPage(id uint64) (page []byte, err error) {
	loc := location{id, w.pageSize}
	if id < freelistPageID || id >= w.pageCount {
		return nil, fmt.Errorf("%w: there is no page %d", ErrDamaged, id)
	}
	if last := len(w.free) - 1; last >= 0 {
		page = w.free[last]
		w.free = w.free[:last]
	}
	page, err = w.appendPages(page, id, 1)
	if err != nil {
		return nil, err
	}
	overflow := uint64(binary.LittleEndian.Uint32(page[12:]))
	if got := binary.LittleEndian.Uint64(page); got != id || overflow >= w.pageCount-id {
		return nil, loc.errorf("invalid page header: ID %d, overflow %d", got, overflow)
	}
	for i := id; i <= id+overflow; i++ {
		if w.seen[i/64]&(1<<(i%64)) != 0 {
			return nil, loc.errorf("page %d is referenced more than once", i)
		}
		w.seen[i/64] |= 1 << (i % 64)
	}
	if overflow == 0 {
		return page, nil
	}
	return w.appendPages(page, id+1, overflow)
}

// appendPages appends count pages of the file, from the one with the given id on.
func (w *walker) appendPages(b []byte, id, count uint64) ([]byte, error) {
	start, size := len(b), int(int64(count)*w.pageSize)
	b = slices.Grow(b, size)[:start+size]
	if _, err := w.in.ReadAt(b[start:], int64(id)*w.pageSize); err != nil {
		return nil, fmt.Errorf("read page %d of the database file: %w", id, err)
	}
	return b, nil
}

// visit visits all elements below a page.
func (w *walker) visit(id uint64, depth int, order *keyOrder, f elementFunc) error {
	page, err := w.readPage(id)
	if err != nil {
		return err
	}
	defer func() { w.free = append(w.free, mark.Recycle(page)) }()
	loc := location{id, w.pageSize}
	kind, count := binary.LittleEndian.Uint16(page[8:]), int(binary.LittleEndian.Uint16(page[10:]))
	switch {
	case kind == leafPage:
		return w.visitLeaf(loc, page, order, f)
	case kind != branchPage || count == 0 || pageHeaderBytes+count*elementBytes > len(page) || depth == maxDepth:
		return loc.errorf("unexpected page of type %#x with %d elements", kind, count)
	}
	for i := range count {
		e := page[pageHeaderBytes+i*elementBytes:]
		if i < count-1 && (w.lastOnly || w.startsAtOrBeforeFrom(e[elementBytes:])) {
			continue
		}
		if err := w.visit(binary.LittleEndian.Uint64(e[8:]), depth+1, order, f); err != nil {
			return err
		}
	}
	return nil
}

// startsAtOrBeforeFrom reports whether the key of branch element e is at most w.from.
func (w *walker) startsAtOrBeforeFrom(e []byte) bool {
	offset, size := uint64(binary.LittleEndian.Uint32(e)), uint64(binary.LittleEndian.Uint32(e[4:]))
	return w.from != nil && offset+size <= uint64(len(e)) && bytes.Compare(e[offset:offset+size], w.from) <= 0
}

// visitLeaf visits the elements of a leaf.
func (w *walker) visitLeaf(loc location, page []byte, order *keyOrder, f elementFunc) error {
	if len(page) < pageHeaderBytes || binary.LittleEndian.Uint16(page[8:]) != leafPage {
		return loc.errorf("expected a leaf page")
	}
	count := int(binary.LittleEndian.Uint16(page[10:]))
	if pageHeaderBytes+count*elementBytes > len(page) {
		return loc.errorf("%d elements do not fit in the page", count)
	}
	for i := range count {
		e := page[pageHeaderBytes+i*elementBytes:]
		offset, keyLen, valueLen := uint64(binary.LittleEndian.Uint32(e[4:])), uint64(binary.LittleEndian.Uint32(e[8:])), uint64(binary.LittleEndian.Uint32(e[12:]))
		if offset+keyLen+valueLen > uint64(len(e)) {
			return loc.errorf("element %d extends past the end of the page", i)
		}
		k := e[offset : offset+keyLen : offset+keyLen]
		if order.started && bytes.Compare(k, order.last) <= 0 {
			return loc.errorf("the key of element %d is out of order", i)
		}
		order.last = append(order.last[:0], k...)
		order.started = true
		if err := f(loc, binary.LittleEndian.Uint32(e), k, e[offset+keyLen:offset+keyLen+valueLen:offset+keyLen+valueLen]); err != nil {
			return err
		}
	}
	return nil
}

// Verify checks a file of size bytes against its trailing hash.
func Verify(in io.ReaderAt, size int64) error {
	want := make([]byte, sha256.Size)
	if _, err := in.ReadAt(want, size-sha256.Size); err != nil && err != io.EOF {
		return fmt.Errorf("read the database file: %w", err)
	}
	h := sha256.New()
	if _, err := io.Copy(h, io.NewSectionReader(in, 0, size-sha256.Size)); err != nil {
		return fmt.Errorf("read the database file: %w", err)
	}
	if got := h.Sum(nil); !bytes.Equal(got, want) {
		return fmt.Errorf("expected sha256 %v, got %v", want, got)
	}
	return nil
}
