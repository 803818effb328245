package server

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/disk"
)

// fileStatus tracks whether the member's files are out of place (disk.Dir.FilesMissing), as after a
// deletion or an unmount. No write completes in that state, so client writes are rejected at once,
// with the reason.
type fileStatus struct {
	mu sync.Mutex // held across a check and its update, so the newest result wins
	// lastErr is the result of the last check. Every write reads it, and a check may be slow, so
	// readers do not lock.
	lastErr atomic.Pointer[error]
}

// fileCheckInterval is the time between checks on an idle member. Writes check too.
const fileCheckInterval = 2 * time.Second

// checkFiles checks that the member's files are still in place.
func (s *instance) checkFiles() {
	s.files.mu.Lock()
	defer s.files.mu.Unlock()
	err := s.dir.FilesMissing()
	if s.ctx.Err() == nil {
		s.files.update(s.log, err)
	}
}

// handleFileWait is called when a file operation waits for its directory or a descriptor.
func (s *instance) handleFileWait(path string, err error) {
	if !errors.Is(err, disk.ErrFilesMissing) {
		s.descriptors.FileWaits(path, err)
		return
	}
	s.files.mu.Lock()
	defer s.files.mu.Unlock()
	s.files.update(s.log.With(zap.String("path", path)), err)
}

// update stores the result of a check, and logs a change of state.
func (f *fileStatus) update(log *zap.Logger, err error) {
	var current *error
	if err != nil {
		current = &err
	}
	previous := f.lastErr.Swap(current)
	switch {
	case err != nil && previous == nil:
		log.Error("this member stopped accepting writes", zap.Error(err))
	case err == nil && previous != nil:
		log.Info("this member accepts writes again: its files are back in place")
	}
}

// writeError returns the reason why this member rejects writes, or nil.
func (f *fileStatus) writeError() error {
	cause := f.lastErr.Load()
	if cause == nil {
		return nil
	}
	return fmt.Errorf("this member stopped accepting writes: %w", *cause)
}
