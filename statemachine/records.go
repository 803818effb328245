package statemachine

import (
	"encoding/binary"
	"io"

	"github.com/cespare/xxhash/v2"

	"github.com/detcd/detcd/statemachine/internal/codec"
)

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
