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
func (g *startupGuard) logFits(bytes int64) error {
	g.logBytes = bytes
	return g.stateFits(0)
}

// stateFits implements node.Ports.StateFits. How much the entries add to the state is unknown until
// the running member applies them. It is rarely more than their own size.
func (g *startupGuard) stateFits(stateBytes int64) error {
	if g.hard.Exceeds(stateBytes + g.logBytes) {
		return fmt.Errorf("%w: %s. Nothing was changed", ErrMemory, g.explain(stateBytes, g.hard))
	}
	if stateBytes > 0 && !g.warned && g.MayExceed(stateBytes+2*g.logBytes) {
		g.warned = true
		g.log.Warn("the data of this member may not fit into memory; if this is the last log "+
			"line, the process was OOM-killed",
			zap.String("why", g.explain(stateBytes, g.Limit)))
	}
	return nil
}

// checkBothStatesFit returns an error if the current and a received state together may exceed the
// limit. It leaves a margin, as a process that is OOM-killed would never try to spool the snapshot.
func checkBothStatesFit(limit space.Limit, stateBytes int64) error {
	if !limit.Exceeds(stateBytes) && !limit.MayExceed(stateBytes) {
		return nil
	}
	err := fmt.Errorf("the old and the new state need more than %s, and %s. Give it %s",
		space.MiB(stateBytes), limit, limit.More)
	if !limit.Exceeds(stateBytes) {
		return fmt.Errorf("%w: %w", space.ErrMayNotFit, err)
	}
	return err
}

// explain describes the memory needed, the limit, and the remedy.
func (g *startupGuard) explain(stateBytes int64, limit space.Limit) string {
	needs := fmt.Sprintf("its WAL needs more than %s", space.MiB(g.logBytes))
	if stateBytes > 0 {
		needs = fmt.Sprintf("its WAL needs %s, its keys and their history %s", space.MiB(g.logBytes), space.MiB(stateBytes))
		if percent := g.loadedPercent(); percent < 100 {
			needs += fmt.Sprintf(" when %d %% of them are loaded", percent)
		}
	}
	return fmt.Sprintf("%s, and %s. Give it %s, or move the data directory to a machine with "+
		"more memory. Once it runs, delete unneeded keys and compact",
		needs, limit, limit.More)
}
