package snapshot

import (
	"errors"
	"io"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
)

// Scrubber reads a snapshot file, a little at a time, and compares all checksums. Nobody else reads it before the member's next start. It is for one caller at a time.
type Scrubber struct {
	disk        port.Disk
	index, term uint64
	reader      *Reader            // nil: nothing was read yet
	block       []byte             // the memory of the reader before
	trailer     [trailerBytes]byte // of the file that the reader has begun with
}

// NewScrubber begins with the snapshot of an index and term. It opens the file only while it reads.
func NewScrubber(d port.Disk, index, term uint64) *Scrubber {
	return &Scrubber{disk: d, index: index, term: term}
}

// Again begins with another snapshot, and the memory of this one.
func (s *Scrubber) Again(index, term uint64) {
	if s.reader != nil {
		s.block = s.reader.block
	}
	s.index, s.term, s.reader = index, term, nil
}

// Next reads on for about limit bytes. done says that all has been read, or that the file is not there any more. Where something is not as it was written, or can't be read, Next
// returns a wal.CorruptError that names the place.
func (s *Scrubber) Next(limit int64) (done bool, err error) {
	name := Name(s.index, s.term)
	f, err := s.disk.Open(name)
	if errors.Is(err, port.ErrNotExist) {
		return true, nil
	}
	if err != nil {
		return true, corrupt(name, 0, err.Error())
	}
	defer f.Close()                                    // it was opened for reading, so an error of Close loses nothing
	if trailer := trailerOf(f); trailer != s.trailer { // the snapshot was written anew in its place
		s.Again(s.index, s.term)
		s.trailer = trailer
	}
	r := s.reader
	if r == nil {
		port.Uncache(f, 0, limit)
		r = &Reader{file: f, name: name, crc: newChecksummer(s.index, s.term), block: s.block}
		if err = r.readHeader(s.index, s.term); err != nil {
			return true, asCorruptError(r, err)
		}
		s.reader = r
	}
	r.file = f
	port.Uncache(f, r.offset, limit)
	for from := r.offset; r.offset-from < limit; {
		if err := r.advance(); errors.Is(err, io.EOF) {
			return true, nil
		} else if err != nil {
			return true, asCorruptError(r, err)
		}
	}
	return false, nil
}

// trailerOf returns the last bytes of a file, which tell it from others of its name. What can't be
// read there is found when its turn comes.
func trailerOf(f port.File) (last [trailerBytes]byte) {
	if size, err := f.Size(); err == nil && size >= trailerBytes {
		_, _ = f.ReadAt(last[:], size-trailerBytes)
	}
	return last
}

// asCorruptError makes any error of reading a CorruptError.
func asCorruptError(r *Reader, err error) error {
	if errors.Is(err, wal.ErrCorrupt) {
		return err
	}
	return corrupt(r.name, r.offset, err.Error())
}
