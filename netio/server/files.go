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

// files knows whether the member's files are where they were. Somebody may delete or move their
// directory, or unmount its file system (disk.Dir.Astray). The disk finishes no write then. So
// clients are told at once that there is no use in one, and why.
type files struct {
	mu sync.Mutex // held from a look until its result is noted, so that a newer one counts
	// why is the error of the last look; nil: all is well. Each write asks for it, and a look may
	// take long, so there is no lock.
	why atomic.Pointer[error]
}

// filesEvery is the time between two looks at a member where nobody writes. Who writes looks, too.
const filesEvery = 2 * time.Second

// lookAtFiles looks whether the files are where they were.
func (s *Server) lookAtFiles() {
	s.files.mu.Lock()
	defer s.files.mu.Unlock()
	if err := s.dir.Astray(); s.ctx.Err() == nil {
		s.files.note(s.log, err)
	}
}

// fileWaits is told that a file waits for its directory, or for a descriptor.
func (s *Server) fileWaits(path string, err error) {
	if !errors.Is(err, disk.ErrAstray) {
		s.descriptors.FileWaits(path, err)
		return
	}
	s.files.mu.Lock()
	defer s.files.mu.Unlock()
	s.files.note(s.log.With(zap.String("path", path)), err)
}

// note takes in what is wrong with the place of the files; nil: nothing.
func (f *files) note(log *zap.Logger, err error) {
	var now *error
	if err != nil {
		now = &err
	}
	before := f.why.Swap(now)
	switch {
	case err != nil && before == nil:
		log.Error("this member stopped accepting writes", zap.Error(err))
	case err == nil && before != nil:
		log.Info("this member accepts writes again: its files are back in place")
	}
}

// unwritable says why this member takes no more writes; nil: it does.
func (f *files) unwritable() error {
	why := f.why.Load()
	if why == nil {
		return nil
	}
	return fmt.Errorf("this member stopped accepting writes: %w", *why)
}
