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

// fileStatus knows whether the member's files are where they were. Somebody may delete or move their
// directory, or unmount its file system (disk.Dir.Astray). The disk finishes no write then. So
// clients are told at once that there is no use in one, and why.
type fileStatus struct {
	mu sync.Mutex // held from a look until its result is noted, so that a newer one counts
	// lastErr is the error of the last look; nil: all is well. Each write asks for it, and a look may
	// take long, so there is no lock.
	lastErr atomic.Pointer[error]
}

// fileCheckInterval is the time between two looks at a member where nobody writes. Who writes looks, too.
const fileCheckInterval = 2 * time.Second

// checkFiles looks whether the files are where they were.
func (s *Server) checkFiles() {
	s.files.mu.Lock()
	defer s.files.mu.Unlock()
	if err := s.dir.Astray(); s.ctx.Err() == nil {
		s.files.update(s.log, err)
	}
}

// handleFileWait is told that a file waits for its directory, or for a descriptor.
func (s *Server) handleFileWait(path string, err error) {
	if !errors.Is(err, disk.ErrAstray) {
		s.descriptors.FileWaits(path, err)
		return
	}
	s.files.mu.Lock()
	defer s.files.mu.Unlock()
	s.files.update(s.log.With(zap.String("path", path)), err)
}

// update takes in what is wrong with the place of the files; nil: nothing.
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

// writeError says why this member takes no more writes; nil: it does.
func (f *fileStatus) writeError() error {
	cause := f.lastErr.Load()
	if cause == nil {
		return nil
	}
	return fmt.Errorf("this member stopped accepting writes: %w", *cause)
}
