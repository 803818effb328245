package server

import (
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/detcd/detcd/node/port"
)

// progressInterval is how often a slow start logs its progress.
const progressInterval = 5 * time.Second

// startProgress tracks startup by the bytes read from disk. It is safe for concurrent use.
type startProgress struct {
	walBytes atomic.Int64
	// snapshotBytes counts the bytes read, out of snapshotSize.
	snapshotBytes, snapshotSize atomic.Int64
	// running is set once the event loop runs. Status shows the remaining progress.
	running atomic.Bool
}

// observeRead is called after each file read.
func (p *startProgress) observeRead(f port.File, name string, n int) {
	switch {
	case p.running.Load(): // later reads are not part of startup
	case strings.HasPrefix(name, "wal-"):
		p.walBytes.Add(int64(n))
	case strings.HasSuffix(name, ".snap"):
		if p.snapshotSize.Load() == 0 {
			if size, err := f.Size(); err == nil {
				p.snapshotSize.Store(size)
			}
		}
		p.snapshotBytes.Add(int64(n))
	}
}

// loadedPercent returns how much of the snapshot has been read; 100 if there is none.
func (p *startProgress) loadedPercent() int64 {
	if read, size := p.snapshotBytes.Load(), p.snapshotSize.Load(); read < size {
		return 100 * read / size
	}
	return 100
}

// describe returns the progress as text, or "" once the event loop runs.
func (p *startProgress) describe() string {
	size := p.snapshotSize.Load()
	switch {
	case p.running.Load():
		return ""
	case size > 0:
		return fmt.Sprintf("the member is starting: it has loaded %d %% of a snapshot of %d MiB", p.loadedPercent(), size>>20)
	case p.walBytes.Load() > 0:
		return fmt.Sprintf("the member is starting: it has read %d MiB of its WAL", p.walBytes.Load()>>20)
	}
	return "the member is starting"
}

// logProgress logs the startup progress periodically, until clients are served.
func (s *instance) logProgress() {
	tick := time.NewTicker(progressInterval)
	defer tick.Stop()
	for {
		select {
		case <-s.ready:
			return
		case <-s.ctx.Done():
			return
		case <-tick.C:
		}
		if msg := s.progress.describe(); msg != "" {
			s.log.Info(msg)
		} else if status := s.driver.Status(); status.Applied < status.Committed {
			s.log.Info(fmt.Sprintf("the member is starting: it has applied %d %% of its WAL", 100*status.Applied/status.Committed), zap.Uint64("applied", status.Applied), zap.Uint64("committed", status.Committed))
		}
	}
}
