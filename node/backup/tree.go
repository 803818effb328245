package backup

import "encoding/binary"

const (
	pageBytes       = 4096
	pageHeaderBytes = 16 // of a page
	elementBytes    = 16 // of a leaf's element, and of a branch's

	branchPage   = 0x01
	leafPage     = 0x02
	metaPage     = 0x04
	freelistPage = 0x10

	bucketElement = 0x01 // flag of a leaf's element whose value is a bucket
)

// pageWriter are the pages of a file, as they are made.
type pageWriter struct {
	nextID uint64 // id of the next one
	out    []byte
	// countOnly: nothing is written, only counted.
	countOnly bool
}

// pageBuilder is a page that is being filled, with those that it goes on for.
type pageBuilder struct {
	elements []element
	firstKey []byte // key
	data     []byte
	bytes    int // all that it takes
}

// element is one key of a page, with its value or the page below it.
type element struct {
	keyLen, valueLen int // bytes
	child            uint64
}

// fits says whether an element of n bytes can be added without a further page.
func (r *pageBuilder) fits(n int) bool {
	capacity := (r.size() + pageBytes - 1) / pageBytes * pageBytes
	return r.size()+elementBytes+n <= capacity
}

func (r *pageBuilder) size() int { return pageHeaderBytes + r.bytes }

func (r *pageBuilder) add(key, value []byte, child uint64, countOnly bool) {
	if len(r.elements) == 0 {
		r.firstKey = append(r.firstKey[:0], key...)
	}
	r.elements = append(r.elements, element{len(key), len(value), child})
	r.bytes += elementBytes + len(key) + len(value)
	if !countOnly {
		r.data = append(append(r.data, key...), value...)
	}
}

func (r *pageBuilder) clear() { r.elements, r.data, r.bytes = r.elements[:0], r.data[:0], 0 }

// write ends a run, and returns the id of its first page.
func (p *pageWriter) write(r *pageBuilder, kind uint16, flags uint32) uint64 {
	id, n := p.nextID, (r.size()+pageBytes-1)/pageBytes
	p.nextID += uint64(n)
	if p.countOnly {
		return id
	}
	end := len(p.out) + n*pageBytes
	p.writeHeader(id, kind, len(r.elements), n-1)
	offset := elementBytes * len(r.elements) // of the key, from its element
	for _, e := range r.elements {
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
	p.out = append(p.out, r.data...)
	p.padTo(end)
	return id
}

func (p *pageWriter) writeHeader(id uint64, kind uint16, count, overflow int) {
	p.out = binary.LittleEndian.AppendUint64(p.out, id)
	p.out = binary.LittleEndian.AppendUint16(p.out, kind)
	p.out = binary.LittleEndian.AppendUint16(p.out, uint16(count))
	p.out = binary.LittleEndian.AppendUint32(p.out, uint32(overflow))
}

// padTo appends zeros up to a length.
func (p *pageWriter) padTo(end int) { p.out = append(p.out, make([]byte, end-len(p.out))...) }

// treeBuilder writes a bucket: its leaves in the order of keys, and each branch as soon as it is full. So it knows one page of each level.
type treeBuilder struct {
	pages    *pageWriter
	leaf     pageBuilder
	branches []*branch
}

// branch is a page of a level above the leaves. bbolt insists that it has two elements at least, so an element that comes after a full page waits for a second one.
type branch struct {
	current, next pageBuilder
	flushed       bool // a page before this one
}

// minBranchElements is how many elements a branch has before it is full, however long their keys are. It can spare one to the page after it.
const minBranchElements = 4

// put adds a key that comes after all others.
func (t *treeBuilder) put(key, value []byte) {
	if len(t.leaf.elements) > 0 && !t.leaf.fits(len(key)+len(value)) {
		t.flushLeaf()
	}
	t.leaf.add(key, value, 0, t.pages.countOnly)
}

func (t *treeBuilder) flushLeaf() {
	t.addChild(0, t.leaf.firstKey, t.pages.write(&t.leaf, leafPage, 0))
	t.leaf.clear()
}

// addChild adds a page that is written to the branch above it.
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

// flushBranch writes the full page of a branch. The next one takes its place.
func (t *treeBuilder) flushBranch(level int) {
	b := t.branches[level]
	b.flushed = true
	t.addChild(level+1, b.current.firstKey, t.pages.write(&b.current, branchPage, 0))
	b.current.clear()
	b.current, b.next = b.next, b.current
}

// finish writes what is left, and returns the page of the root. There must be a key.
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

// rebalance moves the last element of the full page to the front of the next one, which has one.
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
