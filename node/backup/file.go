package backup

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"math/bits"
)

// ErrDamaged is what errors.Is finds where a file is not what it should be. The message says where.
var ErrDamaged = errors.New("the database file is damaged")

// File reads a database file of etcd's: a backup, or the one in a data directory while etcd does not run.
type File struct {
	in    io.ReaderAt
	page  int64  // bytes
	root  uint64 // page of the root
	count uint64 // of all pages
}

// HasHash says whether a file of n bytes ends with a hash, as what a server has sent does.
func HasHash(n int64) bool { return n%512 == sha256.Size }

// The sizes that pages may have, in bytes. They are those of memory pages where the file was made.
const pageLeast, pageMost = 1 << 10, 1 << 16

// Open reads where everything in a file begins. size is the file's, without a hash at its end.
func Open(in io.ReaderAt, size int64) (*File, error) {
	f := &File{in: in}
	latest := uint64(0)
	why := ErrDamaged
	// The second meta page lies one page behind the first, whose size only the first tells. Where the first is damaged, all sizes are tried.
	for _, at := range []int64{0, 1 << 10, 1 << 11, 1 << 12, 1 << 13, 1 << 14, 1 << 15, 1 << 16} {
		m, err := readMeta(in, at)
		switch {
		case err != nil && at == 0:
			why = err
		case err != nil, at != 0 && at != m.page, f.page != 0 && (m.page != f.page || m.transaction <= latest):
		default:
			f.page, f.root, f.count, latest = m.page, m.root, m.count, m.transaction
		}
	}
	switch {
	case f.page == 0:
		return nil, why
	case f.count < firstID || f.count > uint64(size/f.page):
		return nil, fmt.Errorf("%w: expected %d pages of %d bytes, found %d bytes", ErrDamaged, f.count, f.page, size)
	}
	return f, nil
}

// meta is what a meta page says.
type meta struct {
	page                     int64
	root, count, transaction uint64
}

func readMeta(in io.ReaderAt, at int64) (m meta, err error) {
	b := make([]byte, headBytes+metaBytes+8)
	if _, err := in.ReadAt(b, at); err != nil && err != io.EOF {
		return m, fmt.Errorf("read the database file: %w", err)
	}
	b = b[headBytes:]
	h := fnv.New64a()
	_, _ = h.Write(b[:metaBytes]) // never fails
	m = meta{
		page: int64(binary.LittleEndian.Uint32(b[8:])), root: binary.LittleEndian.Uint64(b[16:]),
		count: binary.LittleEndian.Uint64(b[40:]), transaction: binary.LittleEndian.Uint64(b[48:]),
	}
	switch {
	case binary.LittleEndian.Uint32(b) != fileMagic || binary.LittleEndian.Uint32(b[4:]) != fileVersion:
		return m, fmt.Errorf("%w: no etcd database at byte %d", ErrDamaged, at)
	case binary.LittleEndian.Uint64(b[metaBytes:]) != h.Sum64():
		return m, fmt.Errorf("%w: checksum mismatch in the meta page at byte %d", ErrDamaged, at)
	case m.page < pageLeast || m.page > pageMost || bits.OnesCount64(uint64(m.page)) != 1:
		return m, fmt.Errorf("%w: the meta page at byte %d has an invalid page size of %d bytes", ErrDamaged, at, m.page)
	}
	return m, nil
}

// Size is how many bytes the pages have that count.
func (f *File) Size() int64 { return int64(f.count) * f.page }

// Walk visits the buckets in the order of their names. bucket returns what is called with each row, in the order of keys, or nil for a bucket whose rows are not wanted. Keys and values are valid until that
// returns. Each page that is read is checked. An error of either ends the walk.
func (f *File) Walk(bucket func(name string) func(key, value []byte) error) error {
	return f.walkFrom(nil, bucket)
}

// walkFrom is Walk, but leaves out the pages of a bucket whose rows all come before a key.
func (f *File) walkFrom(from []byte, bucket func(name string) func(key, value []byte) error) error {
	w := f.walker()
	return w.visit(f.root, 0, new(order), func(at place, flags uint32, key, value []byte) error {
		name := string(key)
		if flags&bucketElement == 0 || len(value) < 16 {
			return at.damaged("%q is not a bucket", name)
		}
		row := bucket(name)
		if row == nil {
			return nil
		}
		w.from = from
		defer func() { w.from = nil }()
		return w.bucket(at, value, func(at place, flags uint32, key, value []byte) error {
			if flags != 0 {
				return at.damaged("unexpected bucket %q in bucket %s", key, name)
			}
			return row(key, value)
		})
	})
}

// Rows visits the rows of one bucket. A bucket that is not there has none.
func (f *File) Rows(bucket string, row func(key, value []byte) error) error {
	return f.rowsFrom(bucket, nil, row)
}

// rowsFrom is Rows, but may begin as late as at a key.
func (f *File) rowsFrom(bucket string, from []byte, row func(key, value []byte) error) error {
	return f.walkFrom(from, func(name string) func(key, value []byte) error {
		if name != bucket {
			return nil
		}
		return row
	})
}

// Last returns the last key of a bucket; nil where there is none.
func (f *File) Last(bucket string) (last []byte, err error) {
	w := f.walker()
	err = w.visit(f.root, 0, new(order), func(at place, _ uint32, name, value []byte) error {
		if string(name) != bucket || len(value) < 16 {
			return nil
		}
		w.lastOnly = true
		defer func() { w.lastOnly = false }()
		return w.bucket(at, value, func(_ place, _ uint32, key, _ []byte) error {
			last = append(last[:0], key...)
			return nil
		})
	})
	return last, err
}

// place is where something lies in the file.
type place struct {
	page  uint64
	bytes int64 // of a page
}

func (at place) damaged(format string, args ...any) error {
	return fmt.Errorf("%w: page %d, at byte %d: %s", ErrDamaged, at.page, int64(at.page)*at.bytes, fmt.Sprintf(format, args...))
}

// order is the last key that was visited of a tree.
type order struct {
	last  []byte
	begun bool
}

// walker goes over pages once.
type walker struct {
	*File
	seen []uint64 // a bit for each page
	// lastOnly has only the last page below each branch visited.
	lastOnly bool
	// from has the pages left out that end before it.
	from []byte
}

func (f *File) walker() *walker { return &walker{File: f, seen: make([]uint64, f.count/64+1)} }

// bucket goes over what a value of the root stands for.
func (w *walker) bucket(at place, value []byte, f each) error {
	if root := binary.LittleEndian.Uint64(value); root != 0 {
		return w.visit(root, 0, new(order), f)
	}
	return w.leaf(at, value[16:], new(order), f)
}

// each is called with the flags, the key and the value of a leaf's element.
type each func(at place, flags uint32, key, value []byte) error

// deepest is more levels than a tree can have.
const deepest = 64

// read reads a page, with those that it goes on for.
func (w *walker) read(id uint64) (page []byte, err error) {
	at := place{id, w.page}
	if id < freelistID || id >= w.count {
		return nil, fmt.Errorf("%w: there is no page %d", ErrDamaged, id)
	}
	head := make([]byte, headBytes)
	if _, err := w.in.ReadAt(head, int64(id)*w.page); err != nil {
		return nil, fmt.Errorf("read page %d of the database file: %w", id, err)
	}
	more := uint64(binary.LittleEndian.Uint32(head[12:]))
	if got := binary.LittleEndian.Uint64(head); got != id || more >= w.count-id {
		return nil, at.damaged("invalid page header: ID %d, overflow %d", got, more)
	}
	for i := id; i <= id+more; i++ {
		if w.seen[i/64]&(1<<(i%64)) != 0 {
			return nil, at.damaged("page %d is referenced more than once", i)
		}
		w.seen[i/64] |= 1 << (i % 64)
	}
	page = make([]byte, int64(more+1)*w.page)
	if _, err := w.in.ReadAt(page, int64(id)*w.page); err != nil {
		return nil, fmt.Errorf("read page %d of the database file: %w", id, err)
	}
	return page, nil
}

// visit goes over all elements below a page.
func (w *walker) visit(id uint64, depth int, o *order, f each) error {
	page, err := w.read(id)
	if err != nil {
		return err
	}
	at := place{id, w.page}
	kind, count := binary.LittleEndian.Uint16(page[8:]), int(binary.LittleEndian.Uint16(page[10:]))
	switch {
	case kind == leafPage:
		return w.leaf(at, page, o, f)
	case kind != branchPage || count == 0 || headBytes+count*elementBytes > len(page) || depth == deepest:
		return at.damaged("unexpected page of type %#x with %d elements", kind, count)
	}
	for i := range count {
		e := page[headBytes+i*elementBytes:]
		if i < count-1 && (w.lastOnly || w.reaches(e[elementBytes:])) {
			continue
		}
		if err := w.visit(binary.LittleEndian.Uint64(e[8:]), depth+1, o, f); err != nil {
			return err
		}
	}
	return nil
}

// reaches says whether the page to which a branch's element leads begins at from, or before.
func (w *walker) reaches(e []byte) bool {
	at, size := uint64(binary.LittleEndian.Uint32(e)), uint64(binary.LittleEndian.Uint32(e[4:]))
	return w.from != nil && at+size <= uint64(len(e)) && bytes.Compare(e[at:at+size], w.from) <= 0
}

// leaf goes over the elements of a leaf.
func (w *walker) leaf(at place, page []byte, o *order, f each) error {
	if len(page) < headBytes || binary.LittleEndian.Uint16(page[8:]) != leafPage {
		return at.damaged("expected a leaf page")
	}
	count := int(binary.LittleEndian.Uint16(page[10:]))
	if headBytes+count*elementBytes > len(page) {
		return at.damaged("%d elements do not fit in the page", count)
	}
	for i := range count {
		e := page[headBytes+i*elementBytes:]
		from, key, value := uint64(binary.LittleEndian.Uint32(e[4:])), uint64(binary.LittleEndian.Uint32(e[8:])), uint64(binary.LittleEndian.Uint32(e[12:]))
		if from+key+value > uint64(len(e)) {
			return at.damaged("element %d extends past the end of the page", i)
		}
		k := e[from : from+key : from+key]
		if o.begun && bytes.Compare(k, o.last) <= 0 {
			return at.damaged("the key of element %d is out of order", i)
		}
		o.last, o.begun = append(o.last[:0], k...), true
		if err := f(at, binary.LittleEndian.Uint32(e), k, e[from+key:from+key+value:from+key+value]); err != nil {
			return err
		}
	}
	return nil
}

// Verify compares the hash at the end of a file of size bytes with what comes before it.
func Verify(in io.ReaderAt, size int64) error {
	said := make([]byte, sha256.Size)
	if _, err := in.ReadAt(said, size-sha256.Size); err != nil && err != io.EOF {
		return fmt.Errorf("read the database file: %w", err)
	}
	h := sha256.New()
	if _, err := io.Copy(h, io.NewSectionReader(in, 0, size-sha256.Size)); err != nil {
		return fmt.Errorf("read the database file: %w", err)
	}
	if got := h.Sum(nil); !bytes.Equal(got, said) {
		return fmt.Errorf("expected sha256 %v, got %v", said, got)
	}
	return nil
}
