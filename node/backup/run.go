package backup

import (
	"cmp"

	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// position is the end of an upload, or zero.
type position struct {
	archive.Point
	// id is the archive.Object.ID.
	id uint64
	// logBytes is a running total of the stored sizes of log segments. Only differences matter.
	logBytes int64
	// gapEnd is the entry after which the log up to here is unbroken, or 0 if this run has no gap.
	gapEnd uint64
}

// stateUpload is a full backup or an etcd snapshot file, and its position in the uploaded log.
type stateUpload struct {
	archive.Object
	at position
}

// run is a leader's state for one backup series in one term. It starts from the replicated record,
// and follows the leader's own uploads.
type run struct {
	taskFailures

	history string
	// start has the term's first entry, and the time at which the run began.
	start archive.Point
	// sent is the position after which the next log segment starts. It is zero at a gap.
	sent position
	// tip is the last restorable position. If it differs from sent, a full backup is needed.
	tip position
	// bridge is the end of a predecessor's last segment, or zero. A leader that lacks the entries
	// after the last note continues there. The segment's size is not recorded, so it is no tip.
	bridge position
	// fullBackup and etcd are the newest objects of their kinds, or zero.
	fullBackup, etcd stateUpload
	// recipients is logentry.Uploads.Recipients.
	recipients uint64
	// unconfirmed is the last upload of a state, if it has failed. It may still have arrived.
	unconfirmed stateUpload

	// attempts are all uploads that this leader has started and that end at ownFrom or later. No
	// earlier leader had those entries, so any other such object is foreign.
	attempts []archive.Object
	ownFrom  uint64
	// forked is set if the bucket has a foreign object.
	forked bool
	origin origin
	// recent is where a probe starts to compare the log.
	recent position
	// probed is set once the bucket has been listed.
	probed bool
	// routineAt is when full backups that can wait are due, even if no listing has succeeded.
	routineAt port.Instant
	// settledAt is when the age of the last full backup begins to count, if origin is unproven.
	// Nothing prunes the series that a loop of power losses leaves, so they get only the log.
	settledAt port.Instant

	// readFailures counts the consecutive failures to read the WAL.
	readFailures int
	// reader is used only on the lane.
	reader *wal.EntryReader

	// The earliest time for each job.
	uploadAt     port.Instant
	surveyAt     port.Instant
	fullBackupAt port.Instant
	etcdAt       port.Instant
	pruneAt      port.Instant
	probeAt      port.Instant

	// missingUntil is the earliest time at which a report of missing objects is cleared.
	missingUntil port.Instant
}

// resume continues from the replicated record, for a leader with the given recipients.
func (r *run) resume(state statemachine.BackupProgress, recipients uint64) {
	u := state.Uploads
	point := archive.Point{Index: state.LastUpload(), Revision: u.Revision}
	r.sent = position{Point: point, id: u.LastID, logBytes: u.LogBytes}
	if state.Uploaded > 0 {
		r.tip = r.sent
	}
	r.recent = r.tip
	r.fullBackup.Object, _ = archive.Parse(u.FullBackup) // zero if the name is empty
	r.fullBackup.Stored = u.FullBackupBytes
	r.fullBackup.at = position{Point: r.fullBackup.Point, id: r.fullBackup.ID}
	r.etcd.Object, _ = archive.Parse(u.Etcd)
	r.etcd.Stored = u.EtcdBytes
	r.recipients = u.Recipients
	if recipients != u.Recipients {
		r.recipients = changingRecipients
	}
}

// note returns the record from which the next leader resumes.
func (r *run) note(in format.Version) logentry.BackupNote {
	n := logentry.BackupNote{History: r.history, Uploaded: r.tip.Index}
	if in >= format.BackupLinks {
		n.Uploads.Recipients = r.recipients
	}
	last := cmp.Or(r.tip, r.sent)
	if last.id == 0 {
		return n
	}
	n.Uploads.Last = last.Index
	n.Uploads.LastID = last.id
	n.Uploads.Revision = last.Revision
	if r.fullBackup.ID != 0 {
		n.Uploads.FullBackup = r.fullBackup.Name()
		n.Uploads.FullBackupBytes = r.fullBackup.Stored
		n.Uploads.LogBytes = last.logBytes - r.fullBackup.at.logBytes
	}
	if r.etcd.Index > 0 {
		n.Uploads.Etcd = r.etcd.Name()
		n.Uploads.EtcdBytes = r.etcd.Stored
	}
	return n
}

// needsFullBackup reports whether new writes count as backed up only after another full backup.
func (r *run) needsFullBackup() bool { return r.tip.Index == 0 || r.tip != r.sent }

// fullBackupUnknown reports that only a listing shows the newest full backup, as in bucket format
// 1.
func (r *run) fullBackupUnknown() bool { return r.tip.Index > 0 && r.fullBackup.Index == 0 }

// recordAttempt must be called before each upload. The record covers more than the segments that a
// probe lists.
func (r *run) recordAttempt(o archive.Object) {
	if len(r.attempts) == 2*recentSegments.Get() {
		r.ownFrom = max(r.ownFrom, r.attempts[0].Index+1)
		r.attempts = r.attempts[1:]
	}
	r.attempts = append(r.attempts, o)
}
