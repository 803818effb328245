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

func damaged(format string, args ...any) error {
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

	layout
	records *records
	builder *Builder
	names   bool // there are files of values, which the snapshot may name
}

// NewRestorer begins a machine.
func NewRestorer(known format.Version, o Outside) *Restorer {
	s := &Restorer{layout: layout{known: known}, builder: NewBuilderWith(o), names: o.Files != nil}
	s.records = newRecords(s.take)
	return s
}

// Write takes the next piece, and keeps no reference to it. It may wait for the disk. Its errors
// are those of Restore and of Outside.Write. After one the restorer is of no use.
func (s *Restorer) Write(p []byte) (int, error) { return s.records.Write(p) }

// Finish returns the machine, when all pieces have come.
func (s *Restorer) Finish() (*Machine, error) {
	if err := s.records.end(); err != nil {
		return nil, err
	}
	m, err := s.builder.Build()
	if err != nil {
		return nil, damaged("%v", err)
	}
	if got, want := m.StateHash(), s.records.stateHash; got != want {
		return nil, damaged("the hash of its state is %016x, its trailer says %016x", got, want)
	}
	return m, nil
}

// take hands a record to the builder.
func (s *Restorer) take(body []byte) error {
	item := Item{kind: body[0]}
	var err error
	switch item.kind {
	case headItem:
		item.head, err = s.header(body[1:])
	case baseItem, eventItem:
		item.change, err = s.change(body[1:])
	case baseItem + named, eventItem + named:
		if !s.names {
			return errors.New("statemachine: the snapshot references external values, but there " +
				"are no value files")
		}
		item.kind -= named
		item.change, err = s.named(body[1:])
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
	if unwritten := (*store.WriteError)(nil); errors.As(err, &unwritten) {
		return unwritten.Unwrap()
	}
	return damaged("record %d: %v", s.records.count, err)
}

// SnapshotFiles reads a snapshot to its end, and returns the numbers of the files of values that it
// names, in order. It makes no machine.
func SnapshotFiles(r io.Reader, known format.Version) ([]uint32, error) {
	s, files := layout{known: known}, map[uint32]bool{}
	err := newRecords(func(body []byte) (err error) {
		switch body[0] {
		case headItem:
			_, err = s.header(body[1:])
		case baseItem + named, eventItem + named:
			var c store.Change
			if c, err = s.named(body[1:]); err == nil {
				files[c.NamedFile()] = true
			}
		}
		return err
	}).readAll(r)
	return slices.Sorted(maps.Keys(files)), err
}

// layout reads the records of one snapshot.
type layout struct {
	known  format.Version
	signed bool // changes have signatures
}

// header reads the head of a state, whose first number says how the rest is to be read.
func (s *layout) header(body []byte) (*stateHeader, error) {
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

// change reads a change as SnapshotReader.item writes it.
func (s *layout) change(body []byte) (store.Change, error) {
	c, rest, err := s.place(body)
	c.KV = rest
	return c, err
}

// named reads a change whose value lies in the files of values.
func (s *layout) named(body []byte) (store.Change, error) {
	c, rest, err := s.place(body)
	if err != nil {
		return c, err
	}
	if !c.ReadNamed(rest) {
		return c, codec.ErrMalformed
	}
	return c, nil
}

// place reads what SnapshotReader.place has written, and returns what follows it.
func (s *layout) place(body []byte) (c store.Change, rest []byte, err error) {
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
	err := newRecords(func(body []byte) (err error) {
		if body[0] != headItem {
			return damaged("it does not begin with a header")
		}
		if h, err = (&layout{known: known}).header(body[1:]); err != nil {
			return err
		}
		return errReadEnough
	}).readAll(r)
	if !errors.Is(err, errReadEnough) {
		return 0, err
	}
	return h.rev, nil
}

var errReadEnough = errors.New("the rest of the snapshot is not wanted")

// snapshotRecordMax is the size in bytes above which a record can only be damage.
const snapshotRecordMax = 1 << 30

// records cuts a snapshot into its records (snapshot.go), however it is cut as it comes. It checks
// the magic, and the trailer's count and hash of the bytes. It holds one record and one piece at
// most, and only as much of a record as has come: a length may be damage.
type records struct {
	// take is given each record but the trailer. The bytes are overwritten afterwards.
	take   func(body []byte) error
	digest *xxhash.Digest
	rest   []byte // has come, and is no whole record
	count  uint64
	// begun: the magic has come. ended: the trailer has, with the stateHash.
	begun, ended bool
	stateHash    uint64
}

func newRecords(take func(body []byte) error) *records {
	return &records{take: take, digest: xxhash.New()}
}

// Write implements io.Writer. After an error nothing more may be written.
func (r *records) Write(p []byte) (int, error) {
	b := p
	if len(r.rest) > 0 {
		r.rest = append(r.rest, p...)
		b = r.rest
	}
	for {
		n, err := r.next(b)
		if err != nil {
			return 0, err
		}
		if n == 0 {
			r.rest = append(r.rest[:0], b...)
			return len(p), nil
		}
		b = b[n:]
	}
}

// next takes what b begins with, and returns its size; 0: more has to come first.
func (r *records) next(b []byte) (int, error) {
	switch {
	case len(b) == 0 || !r.begun && len(b) < len(snapshotMagic):
		return 0, nil
	case r.ended:
		return 0, damaged("unexpected data after the trailer")
	case !r.begun:
		if r.begun = string(b[:len(snapshotMagic)]) == snapshotMagic; !r.begun {
			return 0, damaged("it does not begin with %q", snapshotMagic)
		}
		return r.digest.Write(b[:len(snapshotMagic)])
	}
	size, at := binary.Uvarint(b)
	switch {
	case at < 0:
		return 0, damaged("the length of record %d is too long", r.count)
	case at > 0 && (size == 0 || size > snapshotRecordMax):
		return 0, damaged("record %d claims %d bytes", r.count, size)
	case at == 0 || len(b)-at < int(size):
		return 0, nil
	}
	record := b[:at+int(size)]
	if record[at] == trailerRecord && r.count > 0 {
		return len(record), r.trailer(record, record[at+1:])
	}
	_, _ = r.digest.Write(record) // never fails
	err := r.take(record[at:])
	r.count++
	return len(record), err
}

// trailer checks the last record, which has these fields, against what has come.
func (r *records) trailer(record, fields []byte) error {
	d := codec.NewDecoder(fields)
	count, stateHash, sum := d.Uvarint(), d.Uint64(), d.Uint64()
	if d.Err() != nil {
		return damaged("its trailer can't be read")
	}
	_, _ = r.digest.Write(record[:len(record)-trailerHashBytes]) // never fails
	if sum != r.digest.Sum64() {
		return damaged("the hash of its bytes is %016x, its trailer says %016x", r.digest.Sum64(), sum)
	}
	if count != r.count {
		return damaged("it holds %d records, its trailer says %d", r.count, count)
	}
	r.ended, r.stateHash = true, stateHash
	return nil
}

// end is called when nothing more comes.
func (r *records) end() error {
	if !r.ended {
		return damaged("it is truncated")
	}
	return nil
}

// readAll takes a snapshot to its end.
func (r *records) readAll(from io.Reader) error {
	if _, err := io.Copy(r, from); err != nil {
		return err
	}
	return r.end()
}
