package statemachine

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/internal/codec"
	"github.com/detcd/detcd/statemachine/store"
)

// ErrSnapshot is what errors.Is finds where a snapshot can't be what a SnapshotReader wrote.
var ErrSnapshot = errors.New("statemachine: the snapshot is damaged")

func snapshotError(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrSnapshot, fmt.Sprintf(format, args...))
}

// Restore reads a snapshot to its end and returns the machine whose view it was taken of. Everything is checked: order, counts, a hash of
// the bytes, and the state hash computed anew. Its errors are ErrSnapshot, a format.NewerError, or the reader's.
func Restore(r io.Reader) (*Machine, error) { return RestoreWith(r, format.Newest, Outside{}) }

// RestoreWith is Restore for a build that reads no newer format version than known, and
// for a machine that may have values outside. A snapshot that names such values is read with
// Outside.Files only.
func RestoreWith(r io.Reader, known format.Version, o Outside) (*Machine, error) {
	s := NewRestorer(known, o)
	if _, err := io.Copy(s, r); err != nil {
		return nil, err
	}
	return s.Finish()
}

// Restorer is RestoreWith for a snapshot that comes in pieces. It hands the records to a Builder.
type Restorer struct {
	// AfterRecord, unless nil, may move the values of the unfinished machine between its files.
	AfterRecord func(*Machine) error

	recordDecoder
	splitter      *recordSplitter
	builder       *Builder
	hasValueFiles bool // there are files of values, which the snapshot may name
}

// NewRestorer begins a machine.
func NewRestorer(known format.Version, o Outside) *Restorer {
	s := &Restorer{recordDecoder: recordDecoder{known: known}, builder: NewBuilderWith(o), hasValueFiles: o.Files != nil}
	s.splitter = newRecordSplitter(s.handleRecord)
	return s
}

// Write takes the next piece, and keeps no reference to it. It may wait for the disk. Its errors
// are those of Restore and of Outside.Write. After one the restorer is of no use.
func (s *Restorer) Write(p []byte) (int, error) { return s.splitter.Write(p) }

// Finish returns the machine, when all pieces have come.
func (s *Restorer) Finish() (*Machine, error) {
	if err := s.splitter.finish(); err != nil {
		return nil, err
	}
	m, err := s.builder.Build()
	if err != nil {
		return nil, snapshotError("%v", err)
	}
	if got, want := m.StateHash(), s.splitter.stateHash; got != want {
		return nil, snapshotError("the hash of its state is %016x, its trailer says %016x", got, want)
	}
	return m, nil
}

// handleRecord hands a record to the builder.
func (s *Restorer) handleRecord(body []byte) error {
	item := Item{kind: body[0]}
	var err error
	switch item.kind {
	case headItem:
		item.head, err = s.decodeHeader(body[1:])
	case baseItem, eventItem:
		item.change, err = s.decodeChange(body[1:])
	case baseItem + referenceKindOffset, eventItem + referenceKindOffset:
		if !s.hasValueFiles {
			return errors.New("statemachine: the snapshot references external values, but there " +
				"are no value files")
		}
		item.kind -= referenceKindOffset
		item.change, err = s.decodeReference(body[1:])
	default:
		item.row = body
	}
	if err == nil {
		err = s.builder.Add(item)
	}
	if err == nil && s.AfterRecord != nil {
		return s.AfterRecord(s.builder.m)
	}
	if err == nil {
		return nil
	}
	if newer := (*format.NewerError)(nil); errors.As(err, &newer) {
		return err
	}
	if writeErr := (*store.WriteError)(nil); errors.As(err, &writeErr) {
		return writeErr.Unwrap()
	}
	return snapshotError("record %d: %v", s.splitter.count, err)
}

// SnapshotFiles reads a snapshot to its end, and returns the numbers of the files of values that it
// names, in order. It makes no machine.
func SnapshotFiles(r io.Reader, known format.Version) ([]uint32, error) {
	s, files := recordDecoder{known: known}, map[uint32]bool{}
	err := newRecordSplitter(func(body []byte) (err error) {
		switch body[0] {
		case headItem:
			_, err = s.decodeHeader(body[1:])
		case baseItem + referenceKindOffset, eventItem + referenceKindOffset:
			var c store.Change
			if c, err = s.decodeReference(body[1:]); err == nil {
				files[c.NamedFile()] = true
			}
		}
		return err
	}).readAll(r)
	return slices.Sorted(maps.Keys(files)), err
}

// recordDecoder reads the records of one snapshot.
type recordDecoder struct {
	known  format.Version
	signed bool // changes have signatures
}

// decodeHeader reads the head of a state, whose first number says how the rest is to be read.
func (s *recordDecoder) decodeHeader(body []byte) (*stateHeader, error) {
	d := codec.NewDecoder(body)
	version := d.Uvarint()
	switch {
	case d.Failed() || version < uint64(format.Oldest) || version > math.MaxUint8:
		return nil, codec.ErrMalformed
	case version > uint64(s.known):
		return nil, &format.NewerError{What: "the snapshot", Version: format.Version(version), Known: s.known}
	}
	h := decodeHead(d, format.Version(version))
	s.signed = h.format.Parts().State >= format.Authors
	return &h, d.Err()
}

// decodeChange reads a change as SnapshotReader.item writes it.
func (s *recordDecoder) decodeChange(body []byte) (store.Change, error) {
	c, rest, err := s.decodeChangePrefix(body)
	c.KV = rest
	return c, err
}

// decodeReference reads a change whose value lies in the files of values.
func (s *recordDecoder) decodeReference(body []byte) (store.Change, error) {
	c, rest, err := s.decodeChangePrefix(body)
	if err != nil {
		return c, err
	}
	if !c.ReadNamed(rest) {
		return c, codec.ErrMalformed
	}
	return c, nil
}

// decodeChangePrefix reads what SnapshotReader.place has written, and returns what follows it.
func (s *recordDecoder) decodeChangePrefix(body []byte) (c store.Change, rest []byte, err error) {
	d := codec.NewDecoder(body)
	sub := d.Uvarint()
	rest, ok := d.Rest(), !d.Failed()
	if ok && s.signed {
		c.Signature, rest, ok = store.ReadSignature(rest)
	}
	if !ok || sub >= store.SubsMost {
		return store.Change{}, nil, codec.ErrMalformed
	}
	c.Sub = int32(sub)
	return c, rest, nil
}

// SnapshotRevision reads the beginning of a snapshot, and returns the revision of its state. Only Restore finds out whether the snapshot is intact.
func SnapshotRevision(r io.Reader, known format.Version) (int64, error) {
	var h *stateHeader
	err := newRecordSplitter(func(body []byte) (err error) {
		if body[0] != headItem {
			return snapshotError("it does not begin with a header")
		}
		if h, err = (&recordDecoder{known: known}).decodeHeader(body[1:]); err != nil {
			return err
		}
		return errStopReading
	}).readAll(r)
	if !errors.Is(err, errStopReading) {
		return 0, err
	}
	return h.rev, nil
}

var errStopReading = errors.New("the rest of the snapshot is not wanted")

// maxSnapshotRecord is the size in bytes above which a record can only be damage.
const maxSnapshotRecord = 1 << 30

// recordSplitter cuts a snapshot into its records (snapshot.go), however it is cut as it comes. It checks
// the magic, and the trailer's count and hash of the bytes. It holds one record and one piece at
// most, and only as much of a record as has come: a length may be damage.
type recordSplitter struct {
	// handle is given each record but the trailer. The bytes are overwritten afterwards.
	handle  func(body []byte) error
	digest  *xxhash.Digest
	pending []byte // has come, and is no whole record
	count   uint64
	// sawMagic: the magic has come. ended: the trailer has, with the stateHash.
	sawMagic, sawTrailer bool
	stateHash            uint64
}

func newRecordSplitter(handle func(body []byte) error) *recordSplitter {
	return &recordSplitter{handle: handle, digest: xxhash.New()}
}

// Write implements io.Writer. After an error nothing more may be written.
func (r *recordSplitter) Write(p []byte) (int, error) {
	b := p
	if len(r.pending) > 0 {
		r.pending = append(r.pending, p...)
		b = r.pending
	}
	for {
		n, err := r.next(b)
		if err != nil {
			return 0, err
		}
		if n == 0 {
			r.pending = append(r.pending[:0], b...)
			return len(p), nil
		}
		b = b[n:]
	}
}

// next takes what b begins with, and returns its size; 0: more has to come first.
func (r *recordSplitter) next(b []byte) (int, error) {
	switch {
	case len(b) == 0 || !r.sawMagic && len(b) < len(snapshotMagic):
		return 0, nil
	case r.sawTrailer:
		return 0, snapshotError("unexpected data after the trailer")
	case !r.sawMagic:
		if r.sawMagic = string(b[:len(snapshotMagic)]) == snapshotMagic; !r.sawMagic {
			return 0, snapshotError("it does not begin with %q", snapshotMagic)
		}
		return r.digest.Write(b[:len(snapshotMagic)])
	}
	size, prefixLen := binary.Uvarint(b)
	switch {
	case prefixLen < 0:
		return 0, snapshotError("the length of record %d is too long", r.count)
	case prefixLen > 0 && (size == 0 || size > maxSnapshotRecord):
		return 0, snapshotError("record %d claims %d bytes", r.count, size)
	case prefixLen == 0 || len(b)-prefixLen < int(size):
		return 0, nil
	}
	record := b[:prefixLen+int(size)]
	if record[prefixLen] == trailerRecord && r.count > 0 {
		return len(record), r.verifyTrailer(record, record[prefixLen+1:])
	}
	_, _ = r.digest.Write(record) // never fails
	err := r.handle(record[prefixLen:])
	r.count++
	return len(record), err
}

// verifyTrailer checks the last record, which has these fields, against what has come.
func (r *recordSplitter) verifyTrailer(record, fields []byte) error {
	d := codec.NewDecoder(fields)
	count, stateHash, sum := d.Uvarint(), d.Uint64(), d.Uint64()
	if d.Err() != nil {
		return snapshotError("its trailer can't be read")
	}
	_, _ = r.digest.Write(record[:len(record)-trailerHashBytes]) // never fails
	if sum != r.digest.Sum64() {
		return snapshotError("the hash of its bytes is %016x, its trailer says %016x", r.digest.Sum64(), sum)
	}
	if count != r.count {
		return snapshotError("it holds %d records, its trailer says %d", r.count, count)
	}
	r.sawTrailer, r.stateHash = true, stateHash
	return nil
}

// finish is called when nothing more comes.
func (r *recordSplitter) finish() error {
	if !r.sawTrailer {
		return snapshotError("it is truncated")
	}
	return nil
}

// readAll takes a snapshot to its end.
func (r *recordSplitter) readAll(from io.Reader) error {
	if _, err := io.Copy(r, from); err != nil {
		return err
	}
	return r.finish()
}
