package offline

import (
	"bytes"
	"fmt"
	"math"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// scratch holds the values that a replay finds in the log, or whole in a snapshot, and for which
// there is no memory. A replay can't write to the member's files. Nothing here outlives it.
//
// The values lie one after the other in one file. Where there is no such file, or no room in it,
// they stay in memory: a full or read-only disk keeps nobody from looking at data.
type scratch struct {
	create   func() (port.File, error) // nil: there is no file, or there was a try to make one
	file     port.File
	size     int64
	full     bool
	inMemory [][]byte
}

// Pieces in a scratch have numbers that no member's files come to. Each stands for a stretch of the
// file, as a machine takes less memory for small offsets.
const (
	scratchFirstFile = 1 << 31
	scratchFileBytes = 1 << 30
	scratchInMemory  = math.MaxUint32 // in memory; the offset is the place in kept
)

var markScratch = mark.Rare("a tool has more values than it keeps in memory")

// write stores key-values. It never fails.
func (s *scratch) write(kvs [][]byte) []statemachine.Piece {
	if s.create != nil {
		if file, err := s.create(); err == nil {
			s.file = file
		}
		s.create = nil
	}
	pieces := make([]statemachine.Piece, len(kvs))
	for i, kv := range kvs {
		if s.file != nil && !s.full {
			_, err := s.file.WriteAt(kv, s.size)
			s.full = err != nil
		}
		p := &pieces[i]
		if p.Bytes = uint32(len(kv)); s.file == nil || s.full {
			p.File, p.Offset = scratchInMemory, int64(len(s.inMemory))
			s.inMemory = append(s.inMemory, bytes.Clone(kv))
			continue
		}
		markScratch.Hit()
		p.File, p.Offset = uint32(scratchFirstFile+s.size/scratchFileBytes), s.size%scratchFileBytes
		s.size += int64(len(kv))
	}
	return pieces
}

func (s *scratch) contains(p statemachine.Piece) bool { return p.File >= scratchFirstFile }

func (s *scratch) read(p statemachine.Piece) ([]byte, error) {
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
		_ = s.file.Close() // nobody wants its content any more
	}
}
