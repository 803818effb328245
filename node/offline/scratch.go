package offline

import (
	"bytes"
	"fmt"
	"math"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/store"
)

// scratch is temporary storage for replayed values that do not fit in memory, because a replay must
// not write to the member's files.
//
// Values are appended to one file. If that cannot be created or is full, they stay in memory, so
// data can be inspected even on a full or read-only disk.
type scratch struct {
	create   func() (port.File, error) // nil if unavailable, or already called
	file     port.File
	size     int64
	full     bool
	inMemory [][]byte
}

// Scratch pieces have file numbers that a member never reaches. Each number covers a range of the
// scratch file, because small offsets take less memory in the state machine.
const (
	scratchFirstFile = 1 << 31
	scratchFileBytes = 1 << 30
	scratchInMemory  = math.MaxUint32 // the offset is an index into inMemory
)

var markScratch = mark.Rare("an offline replay spills values to a temporary file")

// write stores key-values. It never fails.
func (s *scratch) write(kvs [][]byte) []store.Extent {
	if s.create != nil {
		if file, err := s.create(); err == nil {
			s.file = file
		}
		s.create = nil
	}
	pieces := make([]store.Extent, len(kvs))
	for i, kv := range kvs {
		if s.file != nil && !s.full {
			_, err := s.file.WriteAt(kv, s.size)
			s.full = err != nil
		}
		p := &pieces[i]
		p.Bytes = uint32(len(kv))
		if s.file == nil || s.full {
			p.File = scratchInMemory
			p.Offset = int64(len(s.inMemory))
			s.inMemory = append(s.inMemory, bytes.Clone(kv))
			continue
		}
		markScratch.Hit()
		p.File = uint32(scratchFirstFile + s.size/scratchFileBytes)
		p.Offset = s.size % scratchFileBytes
		s.size += int64(len(kv))
	}
	return pieces
}

func (s *scratch) contains(p store.Extent) bool { return p.File >= scratchFirstFile }

func (s *scratch) read(p store.Extent) ([]byte, error) {
	if p.File == scratchInMemory {
		return bytes.Clone(s.inMemory[p.Offset]), nil
	}
	kv := make([]byte, p.Bytes)
	if n, err := s.file.ReadAt(kv, int64(p.File-scratchFirstFile)*scratchFileBytes+p.Offset); n < len(kv) {
		return nil, fmt.Errorf("read the temporary file: %w", err)
	}
	return kv, nil
}

func (s *scratch) close() {
	if s.file != nil {
		_ = s.file.Close() // the content is discarded
	}
}
