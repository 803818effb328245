package snapshot

import (
	"errors"
	"io"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
)

// Scrubber incrementally verifies the checksums of a snapshot file, which is otherwise not read
// until the next startup. It is not safe for concurrent use.
type Scrubber struct {
	disk        port.Disk
	index, term uint64
	reader      *Reader            // nil before the first read
	block       []byte             // the previous reader's buffer
	trailer     [trailerBytes]byte // of the file that reader started on
}

// NewScrubber returns a scrubber for the snapshot at an index and term. It opens the file only
// while it reads.
func NewScrubber(d port.Disk, index, term uint64) *Scrubber {
	return &Scrubber{disk: d, index: index, term: term}
}

// Reset starts on another snapshot, and reuses the buffer.
func (s *Scrubber) Reset(index, term uint64) {
	if s.reader != nil {
		s.block = s.reader.block
	}
	s.index = index
	s.term = term
	s.reader = nil
}

// Next verifies about limit more bytes. done reports that the file is fully read, or no longer
// exists. Next returns a wal.CorruptError with the position of damaged or unreadable data.
func (s *Scrubber) Next(limit int64) (done bool, err error) {
	name := Name(s.index, s.term)
	f, err := s.disk.Open(name)
	if errors.Is(err, port.ErrNotExist) {
		return true, nil
	}
	if err != nil {
		return true, corrupt(name, 0, err.Error())
	}
	defer f.Close()                                    // read-only, so a Close error is harmless
	if trailer := trailerOf(f); trailer != s.trailer { // the file was replaced
		s.Reset(s.index, s.term)
		s.trailer = trailer
	}
	r := s.reader
	if r == nil {
		f.Uncache(0, limit)
		r = &Reader{file: f, name: name, crc: newChecksummer(s.index, s.term), block: s.block}
		if err = r.readHeader(s.index, s.term); err != nil {
			return true, asCorruptError(r, err)
		}
		s.reader = r
	}
	r.file = f
	f.Uncache(r.offset, limit)
	for from := r.offset; r.offset-from < limit; {
		if err := r.advance(); errors.Is(err, io.EOF) {
			return true, nil
		} else if err != nil {
			return true, asCorruptError(r, err)
		}
	}
	return false, nil
}

// trailerOf returns a file's last bytes, which distinguish it from others of the same name. It
// ignores errors, which the scrub finds later.
func trailerOf(f port.File) (last [trailerBytes]byte) {
	if size, err := f.Size(); err == nil && size >= trailerBytes {
		_, _ = f.ReadAt(last[:], size-trailerBytes)
	}
	return last
}

// asCorruptError converts any read error into a CorruptError.
func asCorruptError(r *Reader, err error) error {
	if errors.Is(err, wal.ErrCorrupt) {
		return err
	}
	return corrupt(r.name, r.offset, err.Error())
}
