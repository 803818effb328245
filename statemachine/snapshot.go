package statemachine

import (
	"encoding/binary"
	"io"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/codec"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/mvcc"
	"github.com/detcd/detcd/statemachine/store"
)

// A snapshot is the whole replicated state as a stream of records. Each is a varint length and that
// many bytes, of which the first is the kind:
//
//	H  header: format version, applied index and term, revision, compact revision, ConfState,
//	   cluster version, downgrade; and from format version
//	      3: auth enabled, auth revision, revision at which it was last disabled, token key
//	      9: the number of departing members, and each of them
//	     11: the backup series and its progress (backup.go)
//	     12: the shadow state (shadowstate.go)
//	     13: the promotion, while following (shadowstate.go)
//	     15: the skipped revisions, and whether a gap is due (gap.go)
//	B  a version older than the compact revision and visible at it: sub, key-value; by key
//	E  a change from the compact revision on: sub, key-value or tombstone; by revision
//	   From format version 8, the signature (store/author.go) precedes the key-value of B and E.
//	b, e  B and E with a reference to a value file (store/reference.go); only in local snapshots
//	p, s  B and E with a value's stored form (store/stored.go); to peers from format version
//	      14, and in full backups from 15
//	L  lease; by id (its keys follow from their versions)
//	S  session; by proposer
//	M  member; by id
//	R  id of a removed member; sorted
//	A  alarm; by type and member. From format version 7 with its reserve, if any (nospacereserve.go)
//	U  user; by name
//	P  role, with its permissions; by name
//	C  hot key or range, from format version 10 (hotkeys.go)
//	V  copy of a hot key's value; by key
//	F  staged piece of a shadow's revision, from format version 12; by number
//	K  the signing keys of a member, from format version 15; by member
//	T  trailer: number of earlier records, state hash, xxhash64 of all bytes before this field
//
// All records but the trailer are the items of a Walk, in its order. Format version 2 differs from
// 1 only in that number, which its state hash includes. Versions before 3 have no users or roles.

const (
	snapshotMagic = "detcdkv\n"
	trailerRecord = 'T'
	// trailerHashBytes is the size of the hash that ends the trailer, and the stream.
	trailerHashBytes = 8
	defaultFillBytes = 16 << 10
	// fillSlack is extra capacity for the last record of a refill, and for the rows of a small
	// state.
	fillSlack = 2 << 10
)

// SnapshotReader encodes a view's snapshot as it is read. Its memory is bounded by FillBytes and
// the largest value. It pins the view until Close. One goroutine at a time may use it.
type SnapshotReader struct {
	// FillBytes is the target size of a buffer refill, which ends at a record boundary. The default
	// is 16 KiB. Set it before the first Read.
	FillBytes int
	// ReferenceFiles makes the snapshot reference values in the member's value files instead of
	// containing them. Such a snapshot is valid only with those files, and only once they are
	// synced.
	ReferenceFiles bool
	// CopyValues, if not nil, copies each external key-value to other value files, which the
	// snapshot then references. base is the base of its current delta, or nil. isDelta reports
	// whether the copy is a delta too.
	CopyValues func(kv, base []byte) (to store.Extent, isDelta bool, err error)
	// ReadStored, if not nil, returns a piece's stored form, which the snapshot then contains.
	ReadStored func(store.Extent) ([]byte, error)
	// VerifyFrom, if not 0, is for a stream that nobody decodes before it is needed. External values
	// are then verified, except for the stored forms in value files with lower numbers.
	VerifyFrom uint32

	view    *View
	walked  int64 // the size of the versions so far
	walk    *Walk
	buf     []byte
	unread  []byte
	scratch []byte
	digest  *xxhash.Digest
	records uint64
	files   map[uint32]bool // referenced so far
	done    bool            // the trailer is in buf
	err     error
	closed  bool
}

var _ io.ReadCloser = (*SnapshotReader)(nil)

// Snapshot starts a snapshot of the view, in O(1). The view must be pinned during the call.
func (v *View) Snapshot() *SnapshotReader {
	if !v.Acquire() {
		panic("statemachine: Snapshot called on a view that is not pinned")
	}
	return &SnapshotReader{FillBytes: defaultFillBytes, view: v, walk: v.Walk(), digest: xxhash.New(),
		files: map[uint32]bool{}}
}

// Files returns the sorted numbers of the value files referenced so far.
func (s *SnapshotReader) Files() []uint32 { return slices.Sorted(maps.Keys(s.files)) }

// Permille estimates how much of the snapshot has been read.
func (s *SnapshotReader) Permille() int {
	total := s.view.keys.Bytes() - s.view.PinnedBytes() - int64(s.view.Keys())*mvcc.KeyOverhead
	return int(min(1000, 1000*s.walked/max(1, total)))
}

// Close releases the view. It never fails, and is idempotent.
func (s *SnapshotReader) Close() error {
	if !s.closed {
		s.closed = true
		s.view.Release()
	}
	return nil
}

// Read implements io.Reader. Its errors are io.EOF, at the end or after Close, and a ValueError. It
// may wait for the disk.
func (s *SnapshotReader) Read(p []byte) (int, error) {
	for len(s.unread) == 0 {
		if s.closed || s.done {
			return 0, io.EOF
		}
		s.fill()
		if s.err != nil {
			return 0, s.err
		}
	}
	n := copy(p, s.unread)
	s.unread = s.unread[n:]
	return n, nil
}

// WriteTo implements io.WriterTo, without copying the buffers.
func (s *SnapshotReader) WriteTo(w io.Writer) (total int64, err error) {
	for !s.closed && (len(s.unread) > 0 || !s.done) {
		if len(s.unread) == 0 {
			s.fill()
			if s.err != nil {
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
	s.buf = mark.Recycle(s.buf)
	if s.records == 0 {
		capacity := min(int64(s.FillBytes), s.view.size()) + fillSlack
		s.buf = append(make([]byte, 0, capacity), snapshotMagic...)
	}
	for s.records == 0 || len(s.buf) < s.FillBytes { // the magic alone is not a refill
		item, more := s.walk.Next()
		if !more {
			s.writeTrailer()
			s.done = true
			break
		}
		s.writeItem(item)
		if s.err != nil {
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
	body := append(mark.Recycle(s.scratch), item.kind)
	switch item.kind {
	case headItem:
		body = item.head.append(body)
	case baseItem, eventItem:
		body = s.appendChange(body, item.change)
		s.walked += int64(item.change.Size()) + mvcc.VersionOverhead
	default:
		body = append(body[:0], item.row...)
	}
	s.buf = codec.AppendString(s.buf, body)
	s.scratch = body
	s.records++
}

// appendChange appends the record of a change. body holds only its kind.
func (s *SnapshotReader) appendChange(body []byte, c store.Change) []byte {
	st, rev := s.view.store, s.view.Revision()
	body = s.appendChangePrefix(body, c)
	if c.External() && s.CopyValues != nil {
		body[0] += referenceKindOffset
		body, s.err = st.AppendCarried(body, c, rev, s.CopyValues)
		return body
	}
	if s.ReadStored != nil {
		if body, ok := st.AppendStored(body, c, rev, s.ReadStored, s.VerifyFrom); ok {
			body[0] += storedKindOffset
			return body
		}
	}
	if s.ReferenceFiles {
		if body, file := st.AppendNamed(body, c, rev); file != 0 {
			body[0] += referenceKindOffset
			s.files[file] = true
			return body
		}
	}
	var kv []byte
	if s.VerifyFrom != 0 {
		kv, s.err = st.VerifiedWholeOf(c)
	} else {
		kv, s.err = st.WholeOf(c)
	}
	return append(body, kv...)
}

// appendChangePrefix appends the fields that precede a change's key-value or reference.
func (s *SnapshotReader) appendChangePrefix(body []byte, c store.Change) []byte {
	body = binary.AppendUvarint(body, uint64(c.Sub))
	if s.view.format.Parts().State < format.Authors {
		return body
	}
	return c.Signature.Append(body)
}

func (s *SnapshotReader) writeTrailer() {
	body := binary.AppendUvarint(append(mark.Recycle(s.scratch), trailerRecord), s.records)
	body = binary.LittleEndian.AppendUint64(body, s.view.StateHash())
	s.buf = binary.AppendUvarint(s.buf, uint64(len(body)+trailerHashBytes))
	s.buf = append(s.buf, body...)
	_, _ = s.digest.Write(s.buf) // never fails
	s.buf = binary.LittleEndian.AppendUint64(s.buf, s.digest.Sum64())
}
