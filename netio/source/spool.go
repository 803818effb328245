package source

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/detcd/detcd/node/port"
)

// spoolLimits are in bytes.
type spoolLimits struct{ batch, memory, file int }

var defaultSpoolLimits = spoolLimits{batch: 1 << 20, memory: 8 << 20, file: 1 << 30}

var errSpoolDamaged = errors.New("the temporary file with the source's events is damaged")

// spool is a queue of messages, which are taken in batches. What does not fit into memory lies in a
// temporary file, used as a ring. Where that is full or can't be written, add waits.
//
// Concurrency: the lock is held while the file is read or written, so no turn may call a spool.
type spool struct {
	limits     spoolLimits
	createTemp func() (port.File, error)

	mu      sync.Mutex
	changed sync.Cond
	// sealed are older than open, to which messages are added. Each message follows its length.
	sealed      []batch
	open        []byte
	memoryBytes int // of sealed
	// file is nil while no batch lies there. The oldest begins at first, and the newest ends at last.
	file       port.File
	head, tail int
	endErr     error // nothing more is added
}

// batch is in memory, or else in the file.
type batch struct {
	data         []byte
	offset, size int
	crc          uint32
}

func newSpool(limits spoolLimits, createTemp func() (port.File, error)) *spool {
	s := &spool{limits: limits, createTemp: createTemp}
	s.changed.L = &s.mu
	return s
}

// add appends a message.
func (s *spool) add(message []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.endErr == nil && len(s.open) > 0 && len(s.open)+len(message) > s.limits.batch && !s.seal() {
		s.changed.Wait()
	}
	if s.endErr == nil {
		s.open = protowire.AppendBytes(s.open, message)
		s.changed.Broadcast()
	}
}

// seal moves the open batch to the sealed ones. False: there is no room.
func (s *spool) seal() bool {
	b := batch{size: len(s.open)}
	if s.memoryBytes+b.size <= s.limits.memory {
		b.data = s.open
		s.memoryBytes += b.size
	} else if !s.write(&b) {
		return false
	}
	s.sealed, s.open = append(s.sealed, b), nil
	return true
}

// write puts the open batch into the file. A failure loses nothing: the source keeps the rest.
func (s *spool) write(b *batch) bool {
	switch wrapped := s.tail <= s.head; {
	case s.file == nil:
	case wrapped && s.tail+b.size <= s.head, !wrapped && s.tail+b.size <= s.limits.file:
		b.offset = s.tail
	case wrapped || b.size > s.head:
		return false
	}
	file := s.file
	if file == nil {
		var err error
		if file, err = s.createTemp(); err != nil {
			return false
		}
	}
	if _, err := file.WriteAt(s.open, int64(b.offset)); err != nil {
		if s.file == nil {
			_ = file.Close() // it holds nothing
		}
		return false
	}
	s.file, s.tail, b.crc = file, b.offset+b.size, crc32.ChecksumIEEE(s.open)
	return true
}

// hasFullBatch says that waiting would not make the next batch larger.
func (s *spool) hasFullBatch() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.sealed) > 0 || s.endErr != nil
}

// take waits for the oldest batch. After the last one it says why the spool has ended.
func (s *spool) take() (data []byte, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.sealed)+len(s.open) == 0 {
		if s.endErr != nil {
			return nil, s.endErr
		}
		s.changed.Wait()
	}
	defer s.changed.Broadcast()
	if len(s.sealed) == 0 {
		data, s.open = s.open, nil
		return data, nil
	}
	b := s.sealed[0]
	s.sealed[0], s.sealed = batch{}, s.sealed[1:]
	if b.data == nil {
		return s.read(b)
	}
	s.memoryBytes -= b.size
	return b.data, nil
}

// read takes the oldest batch of the file, and gives up its room.
func (s *spool) read(b batch) ([]byte, error) {
	data := make([]byte, b.size)
	if n, err := s.file.ReadAt(data, int64(b.offset)); n < b.size {
		return nil, fmt.Errorf("can't read the temporary file with the source's events: %w", err)
	}
	if crc32.ChecksumIEEE(data) != b.crc {
		return nil, errSpoolDamaged
	}
	for _, next := range s.sealed {
		if next.data == nil {
			s.head = next.offset
			return data, nil
		}
	}
	s.closeFile()
	return data, nil
}

func (s *spool) closeFile() {
	if s.file != nil {
		_ = s.file.Close() // nothing in it is needed any more
	}
	s.file, s.head, s.tail = nil, 0, 0
}

// finish says that nothing more comes, and why.
func (s *spool) finish(cause error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endErr = cmp.Or(s.endErr, cause)
	s.changed.Broadcast()
}

// discard is end, and drops what was not taken.
func (s *spool) discard(cause error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sealed, s.open, s.endErr = nil, nil, cause
	s.closeFile()
	s.changed.Broadcast()
}
