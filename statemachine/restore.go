package statemachine

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"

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
