package backup

import (
	"cmp"
	"slices"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/logentry"
)

// FlushTimeout bounds the final upload of a member that stops.
const FlushTimeout = 3 * time.Second

// maxFlushJobs allows a new series' two markers, an upload, a retry, and the full backup after a
// gap.
const maxFlushJobs = 5

// leadership is a member's record of a term that it has led.
type leadership struct {
	term uint64
	// endUnixMs is when the member stepped down, or 0. It dates a later upload: with the current
	// time, old entries would look to a restore like a clock that was set back.
	endUnixMs int64
	// uploaded is the last restorable entry at that time. Its note may still commit, and an audit
	// would take a second copy of its segment, with another size, for damage.
	uploaded uint64
}

// trackLeadership records the start or the end of this member's leadership.
func (s *Uploader) trackLeadership(term uint64) {
	last := len(s.leaderships) - 1
	if last >= 0 && s.leaderships[last].endUnixMs == 0 {
		s.leaderships[last].endUnixMs = s.ports.unixMs()
		if s.run != nil {
			s.leaderships[last].uploaded = s.run.tip.Index
		}
	}
	_, applied := s.env.Machine().Applied()
	s.leaderships = slices.DeleteFunc(s.leaderships,
		func(l leadership) bool { return l.term < applied })
	if s.env.IsLeader() {
		s.leaderships = append(s.leaderships, leadership{term: term})
	}
}

// flush is the final upload in progress.
type flush struct {
	leadership
	jobs int
	// complete is set once all writes are uploaded.
	complete bool
	done     func()
}

var (
	markDeposedFlush = mark.Rare("a former leader uploads its last entries as it stops")
	markFlushFailed  = mark.Rare("a member stops before its last entries are uploaded")
)

// Flush uploads the pending writes of a member whose WAL is closed, and closes the series. It calls
// done within FlushTimeout.
//
// Only the member that led the term of its last applied entry uploads, even if it has stepped down
// since. It committed these entries, so no other member has acknowledged more in that term. And a
// leader would take an upload from one of its followers for that of a cloned cluster.
func (s *Uploader) Flush(done func()) {
	if s.ports.Backup == nil {
		done()
		return
	}
	s.flush = &flush{done: done}
	machine := s.env.Machine()
	_, term := machine.Applied()
	i := slices.IndexFunc(s.leaderships, func(l leadership) bool { return l.term == term })
	if i < 0 || s.env.Err() != nil || machine.Phase() == logentry.Copying {
		s.endFlush()
		return
	}
	state := machine.BackupProgress()
	s.flush.complete = state.History != "" &&
		(!state.Behind() || s.leaderships[i].uploaded >= state.Written)
	switch {
	case state.History == "" || !s.mayExtend(state):
		s.failFlush("backups have not started yet")
	case s.ports.Backup.checkEncryption(state) != nil:
		s.failFlush(errNoRecipient.Error())
	default:
		s.flush.leadership = s.leaderships[i]
		markDeposedFlush.HitIf(!s.env.IsLeader() && !s.flush.complete)
		s.env.Clock().After(FlushTimeout, func() {
			if s.flush != nil {
				s.failFlush("the upload did not finish within " + FlushTimeout.String())
			}
		})
		s.env.RequestTurn()
	}
}

// AfterApply advances the final upload, as a member whose WAL is closed has no ticks.
func (s *Uploader) AfterApply(uint64) {
	f := s.flush
	if f == nil {
		return
	}
	if f.complete {
		s.closeSeries(f)
		return
	}
	state := s.env.Machine().BackupProgress()
	if s.run == nil || s.run.history != state.History {
		s.startRun(state, s.env.Now())
	}
	r := s.run
	if !s.listing && r.origin.lookupDue(s.env.Now()) {
		s.lookUpOrigin(r)
	}
	needsNoLog := r.sent.Index == 0 || r.sent.Index >= state.Written
	switch {
	case r.forked:
		s.failFlush("the bucket has entries of another leader or a cloned cluster")
	case r.tip.Index >= state.Written:
		f.complete = true
		s.closeSeries(f)
	case s.busy || needsNoLog && s.fullBackups.busy:
	case f.jobs == maxFlushJobs:
		s.failFlush(cmp.Or(s.Status().Problem, "can't read the WAL"))
	default:
		f.jobs++
		s.upload(r, s.env.Now())
	}
}

func (s *Uploader) failFlush(reason string) {
	if s.flush.complete {
		s.env.Log(port.Info, "all writes are backed up, but the backup series stays open",
			"error", reason)
		s.endFlush()
		return
	}
	markFlushFailed.Hit()
	fields := []any{"revision", s.env.Machine().Revision(), "error", reason}
	if s.run != nil && s.run.tip.Revision > 0 {
		fields = append(fields, "backed-up-revision", s.run.tip.Revision)
	}
	s.env.Log(port.Warn, "stopping before the last writes are backed up; keep the data "+
		"directories until the next leader has uploaded them", fields...)
	s.endFlush()
}

func (s *Uploader) endFlush() {
	done := s.flush.done
	s.flush = nil
	s.run = nil
	s.fullBackups.abort()
	if s.ports.Backup.Stopped != nil {
		s.ports.Backup.Stopped()
	}
	done()
}
