package statemachine

import (
	"encoding/binary"
	"io"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/internal/codec"
	"github.com/detcd/detcd/statemachine/store"
)

// A snapshot is the whole replicated state as a stream of records, each a varint length and that many bytes, of which the
// first says the kind:
//
//	H  cluster's format version, applied index and term, revision, compacted revision, configuration state, cluster version, downgrade,
//	   and from format version 3 on: whether authentication is on, its revision, that of when it was last switched off, the key of tokens;
//	   from format version 9 on: the number of departing members, and each of them;
//	   from format version 11 on: the history of backups, and how far it is shipped (shipping.go);
//	   from format version 12 on: how the cluster follows another one (following.go)
//	   from format version 13 on, while it follows: its promotion (following.go)
//	B  a version from before the compacted revision, visible at it: sub, encoded key-value; in key order
//	E  a change from the compacted revision on: sub, encoded key-value (of a deletion: key and revision); in order
//	      From format version 8 on the author's signature (store/author.go) stands before each encoded key-value
//	b, e  B and E of a key-value whose value lies in the member's files of values: sub, and then as in store/named.go.
//	      Only snapshots that stay on a member's disk have them
//	L  lease; by id           (which keys a lease has is in their versions)
//	S  session; by proposer
//	M  member; by id
//	R  id of a removed member; in order
//	A  alarm; by type and member. From format version 7 on also its reserve, if it has one (reserve.go)
//	U  user; by name
//	P  role, with its permissions; by name
//	C  contested key or range, from format version 10 on (hotkeys.go)
//	V  copy of a contested key's value; by key
//	F  piece of a revision that a shadow has not got whole, from format version 12 on; in order
//	T  number of records before this one, state hash, xxhash64 of all bytes before this record's hash field
//
// All but the last are the items of a Walk, in its order. What the records look like depends on the cluster's format version. (Version 2 differs from 1
// in nothing but that number, and in that the state hash counts it. Versions before 3 have no users and roles.)

const (
	snapshotMagic = "detcdkv\n"
	trailerRecord = 'T'
	// trailerHashBytes is the size of the hash that ends the trailer, and the stream.
	trailerHashBytes = 8
	// defaultFillBytes is the default of SnapshotReader.FillBytes.
	defaultFillBytes = 16 << 10
	// fillSlack is room for the record that ends a refill, and for the rows of a small state.
	fillSlack = 2 << 10
)

// SnapshotReader produces a view's snapshot as it is read: its memory is bounded by FillBytes and the largest value. It
// pins the view until Close. Only one goroutine at a time may use it.
type SnapshotReader struct {
	// FillBytes is how many bytes a refill of the buffer aims at (16 KiB, if nobody sets it before the first Read). It ends at a record's end.
	FillBytes int
	// Naming has values that lie in the member's files of values be named, and not repeated. Such a
	// snapshot is of use only beside those files, and only once they are synced.
	Naming bool
	// Carry, unless nil, is given each key-value that lies outside of the blocks, and writes it to
	// other files. The snapshot names it there. like is the one that it was stored as a difference
	// from (nil: none), and differs says that it is so again.
	Carry func(kv, base []byte) (to Piece, isDelta bool, err error)

	view    *View
	walk    *Walk
	buf     []byte
	unread  []byte
	scratch []byte
	digest  *xxhash.Digest
	records uint64
	files   map[uint32]bool // that were named
	done    bool            // the trailer is in buf
	err     error
	closed  bool
}

var _ io.ReadCloser = (*SnapshotReader)(nil)

// Snapshot starts a snapshot of the view, in O(1). The caller must hold a pin on the view while it calls this.
func (v *View) Snapshot() *SnapshotReader {
	if !v.Acquire() {
		panic("statemachine: a snapshot was asked of a view that is not pinned")
	}
	return &SnapshotReader{FillBytes: defaultFillBytes, view: v, walk: v.Walk(), digest: xxhash.New(),
		files: map[uint32]bool{}}
}

// Files are the numbers of the files of values that were named so far, in order.
func (s *SnapshotReader) Files() []uint32 { return slices.Sorted(maps.Keys(s.files)) }

// Close releases the view. It never fails; calling it again does nothing.
func (s *SnapshotReader) Close() error {
	if !s.closed {
		s.closed = true
		s.view.Release()
	}
	return nil
}

// Read implements io.Reader. Its errors are io.EOF, at the end or after Close, and that of a value
// which can't be read (ValueError). It may wait for the disk.
func (s *SnapshotReader) Read(p []byte) (int, error) {
	for len(s.unread) == 0 {
		if s.closed || s.done {
			return 0, io.EOF
		}
		if s.fill(); s.err != nil {
			return 0, s.err
		}
	}
	n := copy(p, s.unread)
	s.unread = s.unread[n:]
	return n, nil
}

// WriteTo implements io.WriterTo, handing on each buffer without copying it.
func (s *SnapshotReader) WriteTo(w io.Writer) (total int64, err error) {
	for !s.closed && (len(s.unread) > 0 || !s.done) {
		if len(s.unread) == 0 {
			if s.fill(); s.err != nil {
				return total, s.err
			}
		}
		n, err := w.Write(s.unread)
		total += int64(n)
		s.unread = s.unread[n:]
		if err != nil {
			return total, err
		}
	}
	return total, nil
}

// fill produces the next records.
func (s *SnapshotReader) fill() {
	s.buf = s.buf[:0]
	if s.records == 0 {
		capacity := min(int64(s.FillBytes), s.view.size()) + fillSlack
		s.buf = append(make([]byte, 0, capacity), snapshotMagic...)
	}
	for s.records == 0 || len(s.buf) < s.FillBytes { // the magic by itself is no refill
		item, more := s.walk.Next()
		if !more {
			s.writeTrailer()
			s.done = true
			break
		}
		if s.writeItem(item); s.err != nil {
			return
		}
	}
	if !s.done {
		_, _ = s.digest.Write(s.buf) // never fails
	}
	s.unread = s.buf
}

// writeItem writes the record of one item.
func (s *SnapshotReader) writeItem(item Item) {
	body := append(s.scratch[:0], item.kind)
	switch item.kind {
	case headItem:
		body = item.head.append(body)
	case baseItem, eventItem:
		body = s.appendChange(body, item.change)
	default:
		body = append(body[:0], item.row...)
	}
	s.buf = codec.AppendString(s.buf, body)
	s.scratch = body
	s.records++
}

// appendChange appends the record of a change, whose kind is the only byte of body.
func (s *SnapshotReader) appendChange(body []byte, c store.Change) []byte {
	st, rev := s.view.store, s.view.Revision()
	body = s.appendChangePrefix(body, c)
	if c.Outside() && s.Carry != nil {
		body[0] += referenceKindOffset
		body, s.err = st.AppendCarried(body, c, rev, s.Carry)
		return body
	}
	if s.Naming {
		if body, file := st.AppendNamed(body, c, rev); file != 0 {
			body[0] += referenceKindOffset
			s.files[file] = true
			return body
		}
	}
	var kv []byte
	kv, s.err = st.WholeOf(c)
	return append(body, kv...)
}

// appendChangePrefix appends what a change's record has before its key-value, and before an outline.
func (s *SnapshotReader) appendChangePrefix(body []byte, c store.Change) []byte {
	body = binary.AppendUvarint(body, uint64(c.Sub))
	if s.view.format.Parts().State < format.Authors {
		return body
	}
	return c.Signature.Append(body)
}

func (s *SnapshotReader) writeTrailer() {
	body := binary.AppendUvarint(append(s.scratch[:0], trailerRecord), s.records)
	body = binary.LittleEndian.AppendUint64(body, s.view.StateHash())
	s.buf = binary.AppendUvarint(s.buf, uint64(len(body)+trailerHashBytes))
	s.buf = append(s.buf, body...)
	_, _ = s.digest.Write(s.buf) // never fails
	s.buf = binary.LittleEndian.AppendUint64(s.buf, s.digest.Sum64())
}
