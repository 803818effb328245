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

// progress is how far a start is. The disks tell it what is read. Any goroutine may ask.
type progress struct {
	logBytes atomic.Int64
	// snapshotBytes of snapshotSize were read.
	snapshotBytes, snapshotSize atomic.Int64
	// open: the member takes turns. What is left to do then is in its Status.
	open atomic.Bool
}

// read is told of each read of a file.
func (p *progress) read(f port.File, name string, n int) {
	switch {
	case p.open.Load(): // what a running member reads is for others
	case strings.HasPrefix(name, "wal-"):
		p.logBytes.Add(int64(n))
	case strings.HasSuffix(name, ".snap"):
		if p.snapshotSize.Load() == 0 {
			if size, err := f.Size(); err == nil {
				p.snapshotSize.Store(size)
			}
		}
		p.snapshotBytes.Add(int64(n))
	}
}

// loaded is how many percent of the snapshot were read, if there is one.
func (p *progress) loaded() int64 {
	if read, size := p.snapshotBytes.Load(), p.snapshotSize.Load(); read < size {
		return 100 * read / size
	}
	return 100
}

// starting says what a member does that does not take turns yet; empty: it does.
func (p *progress) starting() string {
	size := p.snapshotSize.Load()
	switch {
	case p.open.Load():
		return ""
	case size > 0:
		return fmt.Sprintf("the member is starting: it has loaded %d %% of a snapshot of %d MiB", p.loaded(), size>>20)
	case p.logBytes.Load() > 0:
		return fmt.Sprintf("the member is starting: it has read %d MiB of its WAL", p.logBytes.Load()>>20)
	}
	return "the member is starting"
}

// sayProgress logs now and then how far the start is, until clients are served.
func (s *Server) sayProgress() {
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
		if what := s.progress.starting(); what != "" {
			s.log.Info(what)
		} else if now := s.driver.Status(); now.Applied < now.Committed {
			s.log.Info(fmt.Sprintf("the member is starting: it has applied %d %% of its WAL", 100*now.Applied/now.Committed), zap.Uint64("applied", now.Applied), zap.Uint64("committed", now.Committed))
		}
	}
}
