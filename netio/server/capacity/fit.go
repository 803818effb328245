package capacity

import (
	"errors"
	"fmt"

	"go.uber.org/zap"

	"github.com/detcd/detcd/node/space"
)

// ErrMemory refuses the start of a member whose data does not fit into memory. Nothing was changed.
var ErrMemory = errors.New("the data of this member does not fit into memory")

// startupGuard ends a start before it has loaded more than there is memory for. The system would kill it
// without a word, and again at the next start. The log and the state say what they take as they grow.
type startupGuard struct {
	memoryLimits
	log           *zap.Logger
	loadedPercent func() int64 // percent of the snapshot
	logBytes      int64
	warned        bool
}

// logFits is node.Ports.LogFits.
func (f *startupGuard) logFits(bytes int64) error {
	f.logBytes = bytes
	return f.stateFits(0)
}

// stateFits is node.Ports.StateFits. What the log's entries will add to the state is not known until they
// are applied, and then the member runs. It is seldom more than they take themselves.
func (f *startupGuard) stateFits(stateBytes int64) error {
	if f.hard.Refuses(stateBytes + f.logBytes) {
		return fmt.Errorf("%w: %s. Nothing was changed", ErrMemory, f.explain(stateBytes, f.hard))
	}
	if stateBytes > 0 && !f.warned && f.Doubts(stateBytes+2*f.logBytes) {
		f.warned = true
		f.log.Warn("the data of this member may not fit into memory; if this is the last log "+
			"line, the process was OOM-killed",
			zap.String("why", f.explain(stateBytes, f.Limit)))
	}
	return nil
}

// checkBothStatesFit refuses a member's state and a received one that take more than the process may.
func checkBothStatesFit(b space.Limit, stateBytes int64) error {
	if !b.Refuses(stateBytes) {
		return nil
	}
	return fmt.Errorf("the old and the new state need more than %s, and %s. Give it %s",
		space.MiB(stateBytes), b, b.More)
}

// explain says how much is needed, how much there is, and what to do.
func (f *startupGuard) explain(stateBytes int64, b space.Limit) string {
	needs := fmt.Sprintf("its WAL needs more than %s", space.MiB(f.logBytes))
	if stateBytes > 0 {
		needs = fmt.Sprintf("its WAL needs %s, its keys and their history %s", space.MiB(f.logBytes), space.MiB(stateBytes))
		if percent := f.loadedPercent(); percent < 100 {
			needs += fmt.Sprintf(" when %d %% of them are loaded", percent)
		}
	}
	return fmt.Sprintf("%s, and %s. Give it %s, or move the data directory to a machine with "+
		"more memory. Once it runs, delete unneeded keys and compact",
		needs, b, b.More)
}
