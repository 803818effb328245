package server

import (
	"errors"
	"fmt"

	"go.uber.org/zap"
)

// ErrMemory is returned by Start for a member whose data does not fit into memory. Nothing was changed.
var ErrMemory = errors.New("the data of this member does not fit into memory")

const (
	// processBytes is what a member has in memory beside its data, and processLeast what it has for
	// certain while it loads.
	processBytes, processLeast = 20 << 20, 12 << 20
	// unmeasured is how much more than the state says may be needed, in hundredths. Half of that is:
	// Go takes some for itself.
	unmeasured = 10
)

func withMargin(bytes int64) int64 { return bytes / 100 * (100 + unmeasured) }

// loading is how much memory a start takes at least, with a state and a log of so many bytes. Half of
// the limit is the data's in any case, so that none is too low for a member without keys.
func loading(state, log, limit int64) int64 {
	return (state+log)/100*(100+unmeasured/2) + min(processLeast, limit/2)
}

// fitting ends a start before it has loaded more than there is memory for. The system would kill it
// without a word, and again at the next start. The log and the state say what they take as they grow.
type fitting struct {
	bounds
	log      *zap.Logger
	progress *progress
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
	if loading(state, f.logBytes, f.hard.limit) > f.hard.limit {
		return fmt.Errorf("%w: %s. Nothing was changed", ErrMemory, f.explain(state, f.hard))
	}
	if most := state + 2*f.logBytes; state > 0 && !f.warned && most > f.limit/2 && withMargin(most+processBytes) > f.limit {
		f.warned = true
		f.log.Warn("the data of this member may not fit into memory: if its log ends here, the system has killed it",
			zap.String("why", f.explain(state, f.bound)))
	}
	return nil
}

// bothFit is node.Ports.BothFit.
func (s *Server) bothFit(states int64) error { return s.memory.bounds.Load().hard.holdsBoth(states) }

// holdsBoth refuses a member's state and a received one that take more than the process may.
func (b bound) holdsBoth(states int64) error {
	if loading(states, 0, b.limit) <= b.limit {
		return nil
	}
	return fmt.Errorf("the two states take more than %s, and the process may take %s (%s). Give it %s",
		mebibytes(states), mebibytes(b.limit), b.by, b.more)
}

// explain says how much is needed, how much there is, and what to do.
func (f *fitting) explain(state int64, b bound) string {
	takes := fmt.Sprintf("its log takes more than %s", mebibytes(f.logBytes))
	if state > 0 {
		takes = fmt.Sprintf("its log takes %s, its keys and their history %s", mebibytes(f.logBytes), mebibytes(state))
		if read, size := f.progress.snapshotBytes.Load(), f.progress.snapshotSize.Load(); read < size {
			takes += fmt.Sprintf(" when %d %% of them are loaded", 100*read/size)
		}
	}
	return fmt.Sprintf("%s, and the process may take %s (%s). "+
		"Give it %s, or move the data directory to a machine with more memory. Once it runs, delete what nobody needs, and compact",
		takes, mebibytes(b.limit), b.by, b.more)
}

// mebibytes rounds up.
func mebibytes(bytes int64) string { return fmt.Sprintf("%d MiB", (bytes+1<<20-1)>>20) }
