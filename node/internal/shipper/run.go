package shipper

import (
	"github.com/detcd/detcd/node/archive"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
)

// run is a leader's state for one history in one term.
type run struct {
	// Survey is the last listing of the bucket, updated by the uploads since then. Its Tip is the
	// last point that can be restored.
	archive.Survey
	taskFailures

	history  string
	surveyed bool
	// sent is the point after which the next log object starts. It is ahead of Tip while the full
	// backup after a gap is in flight. Its Index is 0 if there is no uploaded log to continue.
	sent archive.Point
	// maxUploaded is the last entry that this leader or an earlier one may have uploaded.
	maxUploaded uint64
	// forked is set if the bucket has entries that were never in this member's log.
	forked bool
	// advancedAt is when this leader's last log upload succeeded, or 0.
	advancedAt port.Instant
	// unnotedTip is the Tip of the first survey, if no note covered it. Usually a leader crashed
	// before its note. But the entries may be from another log, so a full backup must follow them.
	unnotedTip uint64
	// readFailures counts the consecutive failures to read the WAL.
	readFailures int
	// reader is used only on the lane.
	reader *wal.EntryReader

	// The earliest time for each job.
	shipAt   port.Instant
	surveyAt port.Instant
	baseAt   port.Instant
	etcdAt   port.Instant
	pruneAt  port.Instant
	probeAt  port.Instant

	// missingUntil is the earliest time at which a report of missing objects is cleared.
	missingUntil port.Instant
}

// needsBase reports whether new writes count as backed up only after another full backup.
func (r *run) needsBase() bool {
	return r.sent.Index == 0 || r.Base.Index <= r.unnotedTip
}

// adoptSurvey continues from the result of a survey. The survey may show an upload whose response
// was lost. That upload is not retried, so its failure is cleared here.
func (r *run) adoptSurvey(env *core.Env, found archive.Survey) {
	advanced := [...]bool{
		taskLog:  found.Tip.Index > r.Tip.Index,
		taskBase: found.Base.Index > r.Base.Index,
		taskEtcd: found.Etcd.Index > r.Etcd.Index,
	}
	for t, arrived := range advanced {
		if arrived {
			r.report(env, task(t), nil)
		}
	}
	r.Survey = found
	r.sent = found.Tip
	r.surveyed = true
}
