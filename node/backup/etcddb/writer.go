package etcddb

import (
	"crypto/sha256"
	"encoding/binary"
	"hash"
	"hash/fnv"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

const (
	fileMagic   = 0xED0CDAED
	fileVersion = 2
	metaBytes   = 56 // without the checksum

	freelistPageID  = 2
	rootPageID      = 3
	firstDataPageID = 4
	lastTxID        = 2 // txid of the second meta page
)

// Writer streams a view as an etcd database file.
type Writer struct {
	buckets     []bucket
	roots       []uint64 // root page of each bucket, or 0 if it is empty
	pageCount   uint64
	pages       pageWriter
	bucketIndex int // the bucket being written
	tree        *treeBuilder
	sum         hash.Hash
	sent        int64
	done        bool
	err         error
	consumed    int // bytes of pages.out that Next has returned
}

// NewWriter computes the file's layout. It visits all stored data, so call it outside the event
// loop. The view must stay pinned while the writer is in use. It fails if etcd's format cannot
// represent the state.
func NewWriter(v *statemachine.View) (*Writer, error) {
	if v.Following().Phase == logentry.Copying {
		return nil, statemachine.ErrCopying
	}
	if err := checkNames(v); err != nil {
		return nil, err
	}
	w := &Writer{buckets: bucketsOf(v), sum: sha256.New()}
	counter := pageWriter{nextID: firstDataPageID, countOnly: true}
	for _, b := range w.buckets {
		t := &treeBuilder{pages: &counter}
		empty := true
		for r, ok := b.rows.next(); ok; r, ok = b.rows.next() {
			empty = false
			t.put(r.key, r.value)
		}
		root := uint64(0)
		if !empty {
			root = t.finish()
		}
		w.roots = append(w.roots, root)
		b.rows.rewind()
	}
	w.pageCount = counter.nextID
	return w, nil
}

// Size returns the file's size, without the trailing hash.
func (w *Writer) Size() int64 { return int64(w.pageCount) * pageBytes }

// Remaining returns how many of those bytes Next has yet to return.
func (w *Writer) Remaining() int64 { return w.Size() - w.sent }

// Err returns the value read error that ended the file early, if any.
func (w *Writer) Err() error { return w.err }

// Resume clears Err, so that Next retries the failed read.
func (w *Writer) Resume() {
	w.buckets[w.bucketIndex].rows.(*keyRows).cursor.Repeat()
	w.done = false
	w.err = nil
}

// Next returns the next chunk of at most n bytes, which is valid until the next call. The last
// chunk is the SHA-256 of all others. Next returns nil after that, or if Err is set.
func (w *Writer) Next(n int) []byte {
	if w.done {
		return nil
	}
	if w.pages.nextID == 0 {
		w.writeHeaderPages()
	}
	if p := &w.pages; len(p.out)-w.consumed < n { // move the rest to the front, to reuse the buffer
		p.out = append(mark.Recycle(p.out[:w.consumed]), p.out[w.consumed:]...)
		w.consumed = 0
	}
	for len(w.pages.out)-w.consumed < n && w.bucketIndex < len(w.buckets) {
		w.writeNextRow()
		if w.err != nil {
			w.done = true
			return nil
		}
	}
	chunk := w.pages.out[w.consumed:]
	if len(chunk) == 0 {
		w.done = true
		return w.sum.Sum(nil)
	}
	chunk = chunk[:min(n, len(chunk))]
	w.consumed += len(chunk)
	_, _ = w.sum.Write(chunk) // never fails
	w.sent += int64(len(chunk))
	return chunk
}

// writeHeaderPages writes the meta, freelist and root pages.
func (w *Writer) writeHeaderPages() {
	p := &w.pages
	for id := range uint64(2) {
		p.writeMeta(id, w.pageCount)
	}
	p.nextID = freelistPageID
	p.write(new(pageBuilder), freelistPage, 0)
	root := new(pageBuilder)
	for i, b := range w.buckets {
		root.add([]byte(b.name), bucketValue(w.roots[i]), 0, false)
	}
	p.write(root, leafPage, bucketElement)
	if p.nextID != firstDataPageID {
		panic("backup: the bucket names do not fit in the root page")
	}
}

// bucketValue encodes a bucket's value in the root page.
func bucketValue(root uint64) []byte {
	b := binary.LittleEndian.AppendUint64(nil, root)
	b = binary.LittleEndian.AppendUint64(b, 0)
	if root != 0 {
		return b
	}
	empty := pageWriter{out: b}
	empty.writeHeader(0, leafPage, 0, 0)
	return empty.out
}

// writeMeta writes a meta page.
func (p *pageWriter) writeMeta(id, count uint64) {
	end := len(p.out) + pageBytes
	p.writeHeader(id, metaPage, 0, 0)
	start := len(p.out)
	for _, n := range []uint32{fileMagic, fileVersion, pageBytes, 0} {
		p.out = binary.LittleEndian.AppendUint32(p.out, n)
	}
	for _, n := range []uint64{rootPageID, 0, freelistPageID, count, lastTxID - 1 + id} {
		p.out = binary.LittleEndian.AppendUint64(p.out, n)
	}
	h := fnv.New64a()
	_, _ = h.Write(p.out[start:]) // never fails
	p.out = binary.LittleEndian.AppendUint64(p.out, h.Sum64())
	p.padTo(end)
}

// writeNextRow writes one row, or finishes the current bucket.
func (w *Writer) writeNextRow() {
	if w.roots[w.bucketIndex] == 0 {
		w.bucketIndex++
		return
	}
	if w.tree == nil {
		w.tree = &treeBuilder{pages: &w.pages}
	}
	r, ok := w.buckets[w.bucketIndex].rows.next()
	if ok {
		w.tree.put(r.key, r.value)
		return
	}
	if keys, ok := w.buckets[w.bucketIndex].rows.(*keyRows); ok && keys.err != nil {
		w.err = keys.err
		return
	}
	if root := w.tree.finish(); root != w.roots[w.bucketIndex] {
		panic("backup: the two passes over a view produced different layouts")
	}
	w.tree = nil
	w.bucketIndex++
}
