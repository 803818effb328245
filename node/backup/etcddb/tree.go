package etcddb

import (
	"encoding/binary"

	"github.com/detcd/detcd/internal/mark"
)

const (
	pageBytes       = 4096
	pageHeaderBytes = 16
	elementBytes    = 16 // in both leaves and branches

	branchPage   = 0x01
	leafPage     = 0x02
	metaPage     = 0x04
	freelistPage = 0x10

	bucketElement = 0x01 // flags a leaf element whose value is a bucket
)

// pageWriter assigns page ids, and encodes pages into out.
type pageWriter struct {
	nextID uint64
	out    []byte
	// countOnly is set in the first pass, which writes nothing.
	countOnly bool
}

// pageBuilder collects the elements of a page, including its overflow pages.
type pageBuilder struct {
	elements []element
	firstKey []byte
	data     []byte
	bytes    int // encoded size, without the header
}

// element describes one key of a page, with its value or child page.
type element struct {
	keyLen, valueLen int
	child            uint64
}

// fits reports whether an element of n bytes fits without another overflow page.
func (b *pageBuilder) fits(n int) bool { return elementBytes+n <= b.padding() }

// padding returns the unused bytes of the last page.
func (b *pageBuilder) padding() int { return (pageBytes - b.size()%pageBytes) % pageBytes }

func (b *pageBuilder) size() int { return pageHeaderBytes + b.bytes }

func (b *pageBuilder) add(key, value []byte, child uint64, countOnly bool) {
	if len(b.elements) == 0 {
		b.firstKey = append(b.firstKey[:0], key...)
	}
	b.elements = append(b.elements, element{len(key), len(value), child})
	b.bytes += elementBytes + len(key) + len(value)
	if !countOnly {
		b.data = append(append(b.data, key...), value...)
	}
}

func (b *pageBuilder) clear() {
	b.elements = b.elements[:0]
	b.data = mark.Recycle(b.data)
	b.bytes = 0
}

// write encodes a page, and returns its id.
func (p *pageWriter) write(page *pageBuilder, kind uint16, flags uint32) uint64 {
	id, n := p.nextID, (page.size()+pageBytes-1)/pageBytes
	p.nextID += uint64(n)
	if p.countOnly {
		return id
	}
	end := len(p.out) + n*pageBytes
	p.writeHeader(id, kind, len(page.elements), n-1)
	offset := elementBytes * len(page.elements) // of the key, relative to its element
	for _, e := range page.elements {
		if kind == leafPage {
			p.out = binary.LittleEndian.AppendUint32(p.out, flags)
			p.out = binary.LittleEndian.AppendUint32(p.out, uint32(offset))
			p.out = binary.LittleEndian.AppendUint32(p.out, uint32(e.keyLen))
			p.out = binary.LittleEndian.AppendUint32(p.out, uint32(e.valueLen))
		} else {
			p.out = binary.LittleEndian.AppendUint32(p.out, uint32(offset))
			p.out = binary.LittleEndian.AppendUint32(p.out, uint32(e.keyLen))
			p.out = binary.LittleEndian.AppendUint64(p.out, e.child)
		}
		offset += e.keyLen + e.valueLen - elementBytes
	}
	p.out = append(p.out, page.data...)
	p.padTo(end)
	return id
}

func (p *pageWriter) writeHeader(id uint64, kind uint16, count, overflow int) {
	p.out = binary.LittleEndian.AppendUint64(p.out, id)
	p.out = binary.LittleEndian.AppendUint16(p.out, kind)
	p.out = binary.LittleEndian.AppendUint16(p.out, uint16(count))
	p.out = binary.LittleEndian.AppendUint32(p.out, uint32(overflow))
}

// padTo appends zeros up to length end.
func (p *pageWriter) padTo(end int) { p.out = append(p.out, make([]byte, end-len(p.out))...) }

// treeBuilder writes a bucket's B+tree bottom-up: leaves in key order, and each branch once it is
// full. It buffers one page for each level.
type treeBuilder struct {
	pages    *pageWriter
	leaf     pageBuilder
	branches []*branch
}

// branch is one level above the leaves. bbolt requires at least two elements in a branch page, so a
// full page is written only once next has two.
type branch struct {
	current, next pageBuilder
	flushed       bool // an earlier page of this level was written
}

// minBranchElements is the minimum size of a full branch page, however long its keys. It can then
// give one element to the next page.
const minBranchElements = 4

// maxPaddingDivisor bounds the padding of a leaf, as a share of its size. A leaf with more takes
// further rows, in overflow pages. One row of just over 4 KiB would otherwise double the file.
const maxPaddingDivisor = 16

// put adds a row. Keys must be ascending.
func (t *treeBuilder) put(key, value []byte) {
	dense := t.leaf.padding() <= t.leaf.size()/maxPaddingDivisor
	if len(t.leaf.elements) > 0 && dense && !t.leaf.fits(len(key)+len(value)) {
		t.flushLeaf()
	}
	t.leaf.add(key, value, 0, t.pages.countOnly)
}

func (t *treeBuilder) flushLeaf() {
	t.addChild(0, t.leaf.firstKey, t.pages.write(&t.leaf, leafPage, 0))
	t.leaf.clear()
}

// addChild adds a written page to the branch at level.
func (t *treeBuilder) addChild(level int, first []byte, page uint64) {
	if level == len(t.branches) {
		t.branches = append(t.branches, new(branch))
	}
	b := t.branches[level]
	if len(b.next.elements) == 0 && (len(b.current.elements) < minBranchElements || b.current.fits(len(first))) {
		b.current.add(first, nil, page, false)
		return
	}
	b.next.add(first, nil, page, false)
	if len(b.next.elements) == 2 {
		t.flushBranch(level)
	}
}

// flushBranch writes the current page of a level, and makes the next one current.
func (t *treeBuilder) flushBranch(level int) {
	b := t.branches[level]
	b.flushed = true
	t.addChild(level+1, b.current.firstKey, t.pages.write(&b.current, branchPage, 0))
	b.current.clear()
	b.current, b.next = b.next, b.current
}

// finish writes the remaining pages, and returns the root's id. The tree must not be empty.
func (t *treeBuilder) finish() (root uint64) {
	t.flushLeaf()
	for level := 0; ; level++ {
		b := t.branches[level]
		if !b.flushed && len(b.current.elements) == 1 {
			return b.current.elements[0].child
		}
		if len(b.next.elements) == 1 {
			b.rebalance()
			t.flushBranch(level)
		}
		t.flushBranch(level)
	}
}

// rebalance moves the current page's last element to the front of next, which has one element.
func (b *branch) rebalance() {
	last := b.current.elements[len(b.current.elements)-1]
	offset := len(b.current.data) - last.keyLen
	key := b.current.data[offset:]
	only, onlyKey := b.next.elements[0], append([]byte(nil), b.next.data...)
	b.next.clear()
	b.next.add(key, nil, last.child, false)
	b.next.add(onlyKey, nil, only.child, false)
	b.current.elements = b.current.elements[:len(b.current.elements)-1]
	b.current.data = b.current.data[:offset]
	b.current.bytes -= elementBytes + last.keyLen
}
