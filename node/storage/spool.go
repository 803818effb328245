package storage

import (
	"errors"
	"fmt"
	"strings"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/space"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/node/storage/transfer"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/store"
)

// spool receives a snapshot after an ingest has run out of memory. It writes the stream to the
// snapshot file unchanged, and builds no keys. Once the WAL records that file, the member halts
// with core.ErrReopen, which is equivalent to a crash at that point. Until then the old state stays
// valid, in memory and on disk.
//
// The methods block, and run on SnapshotLane.
type spool struct {
	// ingest takes the stream instead if the memory limit has been raised.
	*ingest
	// refusedBytes is the memory that the earlier ingest was refused.
	refusedBytes int64
	oldBytes     int64            // the memory of the current state
	file         *snapshot.Writer // nil if ingest takes the stream
	bytes        int64
}

var markSpooled = mark.Staged("a snapshot that does not fit beside the old state is spooled")

// Write implements transfer.Intake.
func (s *spool) Write(p []byte) (int, error) {
	if !s.started && s.ports.CheckSnapshotMemory(s.refusedBytes) != nil {
		c := s.env.Config()
		s.restorer = statemachine.NewRestorer(c.KnownFormat, store.External{})
		s.restorer.SkipKeys = true
		s.file = snapshot.NewWriter(s.ports.SnapshotDisk, c.Identity(), s.mark,
			strings.NewReader(""), snapshotOptions(&c.Limits))
	}
	n, err := s.ingest.Write(p)
	if err != nil || s.file == nil {
		return n, err
	}
	if err := s.checkMemory(); err != nil {
		return 0, err
	}
	// The restart copies the values to value files. Without space they would all stay in memory.
	s.bytes += int64(n)
	if s.freeAtStart >= 0 && 2*s.bytes > s.freeAtStart {
		return 0, fmt.Errorf("%w: loading the snapshot needs twice its size", port.ErrNoSpace)
	}
	return s.file.Write(p)
}

// checkMemory fails if the new state certainly cannot fit even by itself. The member could then not
// restart, whereas with its old state it still votes. It also fails if the digests that verify the
// keys do not fit beside the old state.
func (s *spool) checkMemory() error {
	now, loaded := s.restorer.Memory()
	err := s.ports.CheckSnapshotMemory(max(s.oldBytes+now, loaded))
	if err == nil || errors.Is(err, space.ErrMayNotFit) {
		return nil
	}
	return fmt.Errorf("%w: %w", transfer.ErrNoMemory, err)
}

// Finish implements transfer.Intake.
func (s *spool) Finish() (*transfer.Arrived, error) {
	if s.file == nil {
		return s.ingest.Finish()
	}
	machine, err := s.restorer.Finish()
	if err == nil {
		err = snapshot.CheckMark(machine, s.mark)
	}
	if err != nil {
		return nil, err
	}
	size, err := s.file.Step() // the last one, as no content is left
	if err != nil {
		return nil, err
	}
	markSpooled.Hit()
	return &transfer.Arrived{Mark: s.mark, Machine: machine, Bytes: size, Spooled: true}, nil
}

// abort removes an unfinished file. s may be nil.
func (s *spool) abort() error {
	if s == nil || s.file == nil {
		return nil
	}
	return s.file.Abort()
}
