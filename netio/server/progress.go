package server

import (
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/detcd/detcd/node/port"
)

// progressInterval is how often a start that takes long says in the log how far it is.
const progressInterval = 5 * time.Second

// startProgress is how far a start is. The disks tell it what is read. Any goroutine may ask.
type startProgress struct {
	walBytes atomic.Int64
	// snapshotBytes of snapshotSize were read.
	snapshotBytes, snapshotSize atomic.Int64
	// running: the member takes turns. What is left to do then is in its Status.
	running atomic.Bool
}

// observeRead is told of each read of a file.
func (p *startProgress) observeRead(f port.File, name string, n int) {
	switch {
	case p.running.Load(): // what a running member reads is for others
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

// loadedPercent is how many percent of the snapshot were read, if there is one.
func (p *startProgress) loadedPercent() int64 {
	if read, size := p.snapshotBytes.Load(), p.snapshotSize.Load(); read < size {
		return 100 * read / size
	}
	return 100
}

// describe says what a member does that does not take turns yet; empty: it does.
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

// logProgress logs now and then how far the start is, until clients are served.
func (s *Server) logProgress() {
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
