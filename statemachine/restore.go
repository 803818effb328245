package statemachine

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/codec"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/store"
)

// ErrSnapshot is wrapped by the errors for a corrupt snapshot.
var ErrSnapshot = errors.New("statemachine: the snapshot is damaged")

func snapshotError(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrSnapshot, fmt.Sprintf(format, args...))
}

// Restore reads a snapshot, and returns its machine. It verifies the order, the record count, the
// checksum and the state hash. Its errors are ErrSnapshot, a format.NewerError, or the reader's.
func Restore(r io.Reader) (*Machine, error) {
	return RestoreWith(r, format.Newest, store.External{})
}

// RestoreWith is like Restore for a build that reads format versions up to known, and stores
// external values as o configures. A snapshot that references value files requires External.Files.
func RestoreWith(r io.Reader, known format.Version, o store.External) (*Machine, error) {
	restorer := NewRestorer(known, o)
	if _, err := io.Copy(restorer, r); err != nil {
		return nil, err
	}
	return restorer.Finish()
}

// Restorer is like RestoreWith for a snapshot that arrives in chunks.
type Restorer struct {
	// AfterRecord, if not nil, may move the values of the unfinished machine between its files.
	AfterRecord func(*Machine) error
	// SkipKeys omits all keys, but still verifies them. The machine then takes little memory, and
	// serves only to read the snapshot's metadata.
	SkipKeys bool

	recordDecoder
	splitter      *recordSplitter
	builder       *Builder
	hasValueFiles bool // the snapshot may reference them
}

// NewRestorer returns a Restorer. Its arguments are those of RestoreWith.
func NewRestorer(known format.Version, o store.External) *Restorer {
	restorer := &Restorer{recordDecoder: recordDecoder{known: known}, builder: NewBuilderWith(o), hasValueFiles: o.Files != nil}
	restorer.splitter = newRecordSplitter(restorer.handleRecord)
	return restorer
}

// ErrStoredValue means that a value's stored form was damaged, on its sender's disk or on this one.
var ErrStoredValue = store.ErrStoredValue

// AcceptStored allows the stored forms of SnapshotReader.ReadStored, which are written to files.
// External.Files must read them. Errors then include ErrStoredValue. It cannot be combined with
// SkipKeys.
func (r *Restorer) AcceptStored(files store.StoredFiles) {
	r.builder.stored = r.builder.m.store.NewStoredIntake(files)
}

// Write consumes the next chunk, and does not retain it. It may wait for the disk. Its errors are
// those of Restore and External.Write. After an error the restorer is unusable.
func (r *Restorer) Write(p []byte) (int, error) {
	n, err := r.splitter.Write(p)
	if stored := r.builder.stored; stored != nil {
		err = cmp.Or(stored.Flush(), err)
	}
	return n, err
}

// Finish returns the machine, after the last chunk.
func (r *Restorer) Finish() (*Machine, error) {
	if err := r.splitter.finish(); err != nil {
		return nil, err
	}
	if stored := r.builder.stored; stored != nil {
		if err := stored.Finish(); err != nil {
			return nil, err
		}
	}
	m, err := r.builder.Build()
	if err != nil {
		return nil, snapshotError("%v", err)
	}
	if got, want := m.StateHash(), r.splitter.stateHash; got != want {
		return nil, snapshotError("the hash of its state is %016x, its trailer says %016x", got, want)
	}
	return m, nil
}

// Memory estimates the bytes that the restorer takes now. loaded is a lower bound of what it would
// take without SkipKeys.
func (r *Restorer) Memory() (now, loaded int64) {
	if r.builder.keys != nil {
		now, loaded = r.builder.keys.SkippedMemory()
	}
	built := r.builder.m.Memory()
	return built + now, built + loaded
}

// handleRecord decodes a record, and adds it to the builder.
func (r *Restorer) handleRecord(body []byte) error {
	item := Item{kind: body[0]}
	var err error
	switch item.kind {
	case headItem:
		item.head, err = r.decodeHeader(body[1:])
	case baseItem, eventItem:
		item.change, err = r.decodeChange(body[1:])
	case baseItem + referenceKindOffset, eventItem + referenceKindOffset:
		if !r.hasValueFiles {
			return errors.New("statemachine: the snapshot references external values, but there " +
				"are no value files")
		}
		item.kind -= referenceKindOffset
		item.change, err = r.decodeReference(body[1:])
	case baseItem + storedKindOffset, eventItem + storedKindOffset:
		item.kind -= storedKindOffset
		item.change, err = r.decodeStored(body[1:])
	default:
		item.row = body
	}
	if err == nil {
		err = r.add(item)
	}
	if err == nil && r.AfterRecord != nil {
		return r.AfterRecord(r.builder.m)
	}
	if err == nil {
		return nil
	}
	if errors.As(err, new(*format.NewerError)) || errors.Is(err, ErrStoredValue) {
		return err
	}
	if writeErr := (*store.WriteError)(nil); errors.As(err, &writeErr) {
		return writeErr.Unwrap()
	}
	return snapshotError("record %d: %v", r.splitter.count, err)
}

// decodeStored decodes a change with a value's stored form.
func (r *Restorer) decodeStored(body []byte) (store.Change, error) {
	c, rest, err := r.decodeChangePrefix(body)
	if err != nil || r.builder.stored == nil {
		return c, codec.ErrMalformed
	}
	err = r.builder.stored.ReadStored(&c, rest)
	return c, err
}

func (r *Restorer) add(item Item) error {
	if r.SkipKeys && r.builder.keys != nil && (item.kind == baseItem || item.kind == eventItem) {
		return r.builder.keys.Skip(item.change, item.kind == baseItem)
	}
	return r.builder.Add(item)
}

// SnapshotFiles reads a snapshot, and returns the sorted numbers of the value files that it
// references. It builds no machine.
func SnapshotFiles(r io.Reader, known format.Version) ([]uint32, error) {
	decoder, files := recordDecoder{known: known}, map[uint32]bool{}
	err := newRecordSplitter(func(body []byte) (err error) {
		switch body[0] {
		case headItem:
			_, err = decoder.decodeHeader(body[1:])
		case baseItem + referenceKindOffset, eventItem + referenceKindOffset:
			var c store.Change
			if c, err = decoder.decodeReference(body[1:]); err == nil {
				files[c.NamedFile()] = true
			}
		}
		return err
	}).readAll(r)
	return slices.Sorted(maps.Keys(files)), err
}

// recordDecoder decodes the records of one snapshot.
type recordDecoder struct {
	known  format.Version
	signed bool // each change has a store.Signature, its encoded author
}

// decodeHeader decodes the header, whose first field is the format version.
func (r *recordDecoder) decodeHeader(body []byte) (*stateHeader, error) {
	d := codec.NewDecoder(body)
	version := d.Uvarint()
	switch {
	case d.Failed() || version < uint64(format.Oldest) || version > math.MaxUint8:
		return nil, codec.ErrMalformed
	case version > uint64(r.known):
		return nil, &format.NewerError{What: "the snapshot", Version: format.Version(version), Known: r.known}
	}
	h := decodeHead(d, format.Version(version))
	r.signed = h.format.Parts().State >= format.Authors
	return &h, d.Err()
}

// decodeChange decodes a change with a complete key-value.
func (r *recordDecoder) decodeChange(body []byte) (store.Change, error) {
	c, rest, err := r.decodeChangePrefix(body)
	c.KV = rest
	return c, err
}

// decodeReference decodes a change that references a value file.
func (r *recordDecoder) decodeReference(body []byte) (store.Change, error) {
	c, rest, err := r.decodeChangePrefix(body)
	if err != nil {
		return c, err
	}
	if !c.ReadNamed(rest) {
		return c, codec.ErrMalformed
	}
	return c, nil
}

// decodeChangePrefix decodes the output of appendChangePrefix, and returns the rest.
func (r *recordDecoder) decodeChangePrefix(body []byte) (c store.Change, rest []byte, err error) {
	d := codec.NewDecoder(body)
	sub := d.Uvarint()
	rest, ok := d.Rest(), !d.Failed()
	if ok && r.signed {
		c.Signature, rest, ok = store.ReadSignature(rest)
	}
	if !ok || sub >= store.MaxSubs {
		return store.Change{}, nil, codec.ErrMalformed
	}
	c.Sub = int32(sub)
	return c, rest, nil
}

// SnapshotRevision returns a snapshot's revision from its header. It does not verify the snapshot.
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

// maxSnapshotRecord is the size in bytes above which a record must be corrupt.
const maxSnapshotRecord = 1 << 30

// recordSplitter splits a stream of arbitrary chunks into records (snapshot.go). It verifies the
// magic, and the trailer's count and checksum. It buffers at most one record and one chunk, and
// never allocates by a record's length, which may be corrupt.
type recordSplitter struct {
	// handle is called with each record except the trailer. It must not retain body.
	handle  func(body []byte) error
	digest  *xxhash.Digest
	pending []byte // an incomplete record
	count   uint64
	// sawMagic and sawTrailer are set once these were read. stateHash comes from the trailer.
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
			consumed := r.pending[:max(len(r.pending)-len(b), 0)]
			r.pending = append(mark.Recycle(consumed), b...)
			return len(p), nil
		}
		b = b[n:]
	}
}

// next consumes the magic or record at the start of b, and returns its size, or 0 if incomplete.
func (r *recordSplitter) next(b []byte) (int, error) {
	switch {
	case len(b) == 0 || !r.sawMagic && len(b) < len(snapshotMagic):
		return 0, nil
	case r.sawTrailer:
		return 0, snapshotError("unexpected data after the trailer")
	case !r.sawMagic:
		r.sawMagic = string(b[:len(snapshotMagic)]) == snapshotMagic
		if !r.sawMagic {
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

// verifyTrailer checks the trailer's fields against the preceding stream.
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
	r.sawTrailer = true
	r.stateHash = stateHash
	return nil
}

// finish is called at the end of the input.
func (r *recordSplitter) finish() error {
	if !r.sawTrailer {
		return snapshotError("it is truncated")
	}
	return nil
}

// readAll consumes a whole snapshot.
func (r *recordSplitter) readAll(from io.Reader) error {
	if _, err := io.Copy(r, from); err != nil {
		return err
	}
	return r.finish()
}
