package capacity

import (
	"errors"
	"fmt"

	"go.uber.org/zap"

	"github.com/detcd/detcd/node/space"
)

// ErrMemory means that a member cannot start, as its data does not fit into memory. Nothing was
// changed.
var ErrMemory = errors.New("the data of this member does not fit into memory")

// startupGuard aborts a start before it exceeds the memory limit. Otherwise the process would be
// OOM-killed silently, at every start. The Raft log and the state report their sizes as they load.
type startupGuard struct {
	memoryLimits
	log           *zap.Logger
	loadedPercent func() int64 // of the snapshot
	logBytes      int64
	warned        bool
}

// logFits implements node.Ports.LogFits.
func (f *startupGuard) logFits(bytes int64) error {
	f.logBytes = bytes
	return f.stateFits(0)
}

// stateFits implements node.Ports.StateFits. How much the entries add to the state is unknown until
// the running member applies them. It is rarely more than their own size.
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

// checkBothStatesFit returns an error if the current and a received state together exceed the
// limit.
func checkBothStatesFit(b space.Limit, stateBytes int64) error {
	if !b.Refuses(stateBytes) {
		return nil
	}
	return fmt.Errorf("the old and the new state need more than %s, and %s. Give it %s",
		space.MiB(stateBytes), b, b.More)
}

// explain describes the memory needed, the limit, and the remedy.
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
