package capacity

import (
	"errors"
	"fmt"

	"go.uber.org/zap"

	"github.com/detcd/detcd/node/space"
)

// ErrMemory refuses the start of a member whose data does not fit into memory. Nothing was changed.
var ErrMemory = errors.New("the data of this member does not fit into memory")

// fitting ends a start before it has loaded more than there is memory for. The system would kill it
// without a word, and again at the next start. The log and the state say what they take as they grow.
type fitting struct {
	bounds
	log      *zap.Logger
	loaded   func() int64 // percent of the snapshot
	logBytes int64
	warned   bool
}

// logFits is node.Ports.LogFits.
func (f *fitting) logFits(bytes int64) error {
	f.logBytes = bytes
	return f.stateFits(0)
}

// stateFits is node.Ports.StateFits. What the log's entries will add to the state is not known until they
// are applied, and then the member runs. It is seldom more than they take themselves.
func (f *fitting) stateFits(state int64) error {
	if f.hard.Refuses(state + f.logBytes) {
		return fmt.Errorf("%w: %s. Nothing was changed", ErrMemory, f.explain(state, f.hard))
	}
	if state > 0 && !f.warned && f.Doubts(state+2*f.logBytes) {
		f.warned = true
		f.log.Warn("the data of this member may not fit into memory; if this is the last log "+
			"line, the process was OOM-killed",
			zap.String("why", f.explain(state, f.Limit)))
	}
	return nil
}

// holdsBoth refuses a member's state and a received one that take more than the process may.
func holdsBoth(b space.Limit, states int64) error {
	if !b.Refuses(states) {
		return nil
	}
	return fmt.Errorf("the old and the new state need more than %s, and %s. Give it %s",
		space.MiB(states), b, b.More)
}

// explain says how much is needed, how much there is, and what to do.
func (f *fitting) explain(state int64, b space.Limit) string {
	takes := fmt.Sprintf("its WAL needs more than %s", space.MiB(f.logBytes))
	if state > 0 {
		takes = fmt.Sprintf("its WAL needs %s, its keys and their history %s", space.MiB(f.logBytes), space.MiB(state))
		if percent := f.loaded(); percent < 100 {
			takes += fmt.Sprintf(" when %d %% of them are loaded", percent)
		}
	}
	return fmt.Sprintf("%s, and %s. Give it %s, or move the data directory to a machine with "+
		"more memory. Once it runs, delete unneeded keys and compact",
		takes, b, b.More)
}
