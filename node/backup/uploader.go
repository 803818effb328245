package backup

import (
	"cmp"
	"errors"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/state"
	"github.com/detcd/detcd/node/storage/raftlog"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/store"
)

// maxReadFailures is the number of failed WAL reads after which entries count as lost. The process
// may briefly be out of file descriptors, and the tail of a WAL that is being written may look
// damaged.
const maxReadFailures = 3

// Config are the ports that a member needs for continuous backup. Those before Stopped
// are required, and so is Ports.WallClock.
type Config struct {
	Bucket port.Bucket
	// LogLane uploads the log.
	LogLane port.Lane
	// FullBackupLane uploads full backups, which may take long.
	FullBackupLane port.Lane
	// NewHistory returns a unique name for a history, made of random letters and digits.
	NewHistory func() string
	// Place identifies the data directory, on this machine and since it has booted. No copy of the
	// directory has the same, so a restart in place keeps the backup series. It is not 0.
	Place uint64
	// Stopped is called when a stopping member no longer waits for the bucket, so that the calls in
	// flight can be cancelled.
	Stopped func()
	// ListLane lists and prunes, so that no upload waits for that. The default is FullBackupLane.
	ListLane port.Lane
	// Host names this machine in object names, which tells a clone's uploads from the original's.
	Host string
	// Recipients is a digest of the public keys for which Bucket encrypts, or 0 without encryption.
	Recipients uint64
	// EndEncryption lets a member without Recipients continue an encrypted series.
	EndEncryption bool
}

// Status is the status of continuous backup at one member.
type Status struct {
	// On is set if the member has a bucket. Otherwise all fields are zero.
	On bool
	// History is the name of the cluster's backups in the bucket, or empty if there is none yet.
	History string
	// Lineage is the first of the series that History continues, or else History.
	Lineage string
	// PendingAge is the age of the oldest entry that is not known to be in the bucket, or 0.
	PendingAge time.Duration
	// Problem describes all current failures. Only the leader reports any.
	Problem string
	// Failing flags the tasks that currently fail. Causes names them.
	Failing [taskCount]bool
}

// Ports are the ports of continuous backup.
type Ports struct {
	// Backup is nil if the member makes no backups.
	Backup    *Config
	WallClock port.WallClock
	Network   port.Network
}

func (p *Ports) unixMs() int64 { return p.WallClock.Date().UnixMilli() }

func (p *Ports) listLane() port.Lane { return cmp.Or(p.Backup.ListLane, p.Backup.FullBackupLane) }

// object returns the object that ends at a position.
func (p *Ports) object(history string, kind archive.Kind, end position) archive.Object {
	o := archive.Object{History: history, Kind: kind, Point: end.Point}
	if end.id != 0 && kind != archive.Etcd {
		o.ID = end.id
		o.Writer = archive.WriterName(p.Backup.Host)
	}
	return o
}

// Hooks are the queries that continuous backup makes of other layers.
type Hooks struct {
	// MustUnpin reports whether a view with this CompactRevision keeps too many compacted versions.
	MustUnpin func(compacted int64) bool
	// StateHashAt returns this member's state hash at a recent entry.
	StateHashAt func(index uint64) (hash uint64, known bool)
	// Published reports whether the member has committed an entry since its start, and applied it.
	Published func() bool
	// StoredReader returns a statemachine.SnapshotReader.ReadStored for one full backup.
	StoredReader func() func(store.Extent) ([]byte, error)
	// FirstOpenFile returns the number below which the value files get no further values.
	FirstOpenFile func() uint32
	// ScrubbedBelow returns the number below which the scrubber has verified the value files.
	ScrubbedBelow func() uint32
}

// Uploader is the continuous backup task. The leader uploads. The other members retain the entries
// that are not uploaded, and report their age.
type Uploader struct {
	env   *core.Env
	ports *Ports
	views *state.Views
	log   *raftlog.Log
	// stateHashAt is Hooks.StateHashAt.
	stateHashAt func(uint64) (uint64, bool)
	// published is Hooks.Published.
	published func() bool
	// propose is core.Proposer.ProposeBackupNote.
	propose func(*logentry.BackupNote, int64, func(core.Applied, error))

	run         *run // nil unless this member leads a cluster that has a history
	fullBackups fullBackupUploader
	owner       ownership
	// blocked records why this leader cannot start a run.
	blocked taskFailures
	// busy is set while the log lane has a job, possibly of an earlier run. Nothing is queued
	// behind that job, so a bucket that hangs costs no memory.
	busy bool
	// listing is the same for the list lane.
	listing bool
	// proposing is set while the proposal of a note is in flight.
	proposing bool
	// leaderships has the terms that this process has led, except those that later entries have
	// superseded.
	leaderships []leadership
	// flush is nil except during the final upload.
	flush *flush

	// progressAt is the last time at which the backups were up to date or advanced. Initially it is
	// the time of the first tick.
	progressAt port.Instant
	// uploadedIndex is statemachine.BackupProgress.Uploaded as of the last tick.
	uploadedIndex uint64
	// history is the backup series that this process has logged last, and lineage its lineage.
	history, lineage string
	ticked           bool
}

// New returns the continuous backup task.
func New(
	env *core.Env, ports *Ports, hooks Hooks, log *raftlog.Log, views *state.Views, p core.Proposer,
) *Uploader {
	return &Uploader{
		env:         env,
		ports:       ports,
		views:       views,
		log:         log,
		stateHashAt: hooks.StateHashAt,
		published:   hooks.Published,
		propose:     p.ProposeBackupNote,
		fullBackups: fullBackupUploader{env: env, ports: ports, mustUnpin: hooks.MustUnpin,
			storedReader: hooks.StoredReader, firstOpenFile: hooks.FirstOpenFile,
			scrubbedBelow: hooks.ScrubbedBelow},
	}
}

// RequestFullBackup makes a full backup due at a leader that is uploading.
func (s *Uploader) RequestFullBackup() {
	if s.run != nil {
		s.run.tip = position{}
	}
}

// Activity reports whether the log lane is busy, and whether a full backup pins a view.
func (s *Uploader) Activity() (logBusy, pinsView bool) {
	return s.busy, s.fullBackups.pinned != nil
}

// NeedsAfter returns the index after which the backups need the WAL, or 0 if they do not need it.
// Each term resumes from the last note, so an upload releases entries only once it is recorded.
func (s *Uploader) NeedsAfter() uint64 {
	if s.ports.Backup == nil {
		return 0
	}
	noted := s.env.Machine().BackupProgress().LastUpload()
	if s.run != nil && (noted == 0 || noted < s.log.Segments()[0].Before) {
		return s.run.sent.Index
	}
	return noted
}

// UploadsAfter returns the index after which this leader's next log segment begins, or 0.
func (s *Uploader) UploadsAfter() uint64 {
	if s.run == nil {
		return 0
	}
	return s.run.sent.Index
}

// Status returns the status of the backups, as far as this member knows it.
func (s *Uploader) Status() (b Status) {
	b.On = s.ports.Backup != nil
	if !b.On || !s.ticked {
		return b
	}
	state := s.env.Machine().BackupProgress()
	b.History = state.History
	b.Lineage = state.Lineage()
	if b.History == "" || state.Behind() {
		// The replicated timestamp survives a restart. The local one is used if there is none, or
		// if it came from a clock that was ahead.
		waited := s.ports.unixMs() - state.SinceUnixMs
		if state.SinceUnixMs > 0 && waited >= 0 {
			b.PendingAge = time.Duration(waited) * time.Millisecond
		} else {
			b.PendingAge = s.env.Clock().Now().Sub(s.progressAt)
		}
		b.PendingAge = max(b.PendingAge, time.Millisecond) // 0 says that the bucket has it all
	}
	if s.run != nil {
		s.run.fillStatus(&b)
	} else {
		s.blocked.fillStatus(&b)
	}
	return b
}

// BeginTerm ends the run of the previous term. Jobs that are on a lane continue.
func (s *Uploader) BeginTerm(term uint64) {
	if s.ports.Backup != nil {
		s.trackLeadership(term)
	}
	s.run = nil
	s.blocked = taskFailures{}
	s.owner = ownership{held: s.owner.held}
}

// Stop ends the run of a failed member, and tries to abort the full backup in flight. In a graceful
// stop both continue, for Flush.
func (s *Uploader) Stop() {
	if s.env.Err() == nil {
		return
	}
	s.run = nil
	s.fullBackups.abort()
}

// Tick tracks the progress of the backups. At the leader it also starts the work that is due.
func (s *Uploader) Tick(now port.Instant) {
	if s.ports.Backup == nil {
		return
	}
	state := s.env.Machine().BackupProgress()
	if !s.ticked || state.History != "" && !state.Behind() || state.Uploaded > s.uploadedIndex {
		s.progressAt = now
		s.ticked = true
	}
	s.uploadedIndex = state.Uploaded
	if state.History != s.history && state.History != "" && s.published() {
		// Every member logs it, as a restore needs the name after most of them are lost. One that
		// has not caught up may have missed a change, so its line must not be the latest.
		level := port.Warn
		if s.history == "" || s.lineage == state.Lineage() {
			level = port.Info
		}
		s.env.Log(level, "this cluster's backup series", "series", state.History)
		s.history = state.History
		s.lineage = state.Lineage()
	}
	s.trackOwnership(state, now)
	s.fullBackups.maybeAbort()
	if !s.env.IsLeader() || !s.env.AppliedOwnTerm() || s.env.Stopping() || s.env.Err() != nil ||
		s.env.Machine().Phase() == logentry.Copying {
		return
	}
	s.rememberEarlierStates()
	if s.env.Machine().Format() < s.env.Config().FloorFormat() {
		return // an upload could not be recorded yet
	}
	if state.History == "" {
		s.run = nil
		if !s.proposing {
			note := logentry.BackupNote{History: s.ports.Backup.NewHistory(), Place: s.place()}
			s.proposeNote(note, s.ports.unixMs())
		}
		return
	}
	if err := s.ports.Backup.checkEncryption(state); err != nil {
		s.blocked.report(s.env, taskLog, err)
		return
	}
	if !s.mayExtend(state) {
		s.acquireSeries(state, now)
		return
	}
	if s.run == nil || s.run.history != state.History {
		s.startRun(state, now)
	}
	s.advance(s.run, now)
}

func (s *Uploader) startRun(state statemachine.BackupProgress, now port.Instant) {
	s.run = &run{
		history: state.History,
		reader:  s.log.NewEntryReader(),
		start:   archive.Point{Index: s.log.LastTermStart(), UnixMs: s.ports.unixMs()},
		ownFrom: s.log.LastTermStart(),
		// The first probe gets a head start, so that a disk that was rolled back in place usually
		// leaves the series before it uploads.
		uploadAt:     now.Add(listingHeadStart(s.env)),
		routineAt:    now.Add(probeInterval(s.env)),
		settledAt:    now.Add(s.env.Config().Limits.SurveyInterval),
		probeAt:      now,
		surveyAt:     now,
		fullBackupAt: now,
		etcdAt:       now,
		pruneAt:      now,
	}
	s.run.resume(state, s.ports.Backup.Recipients)
	s.run.origin = newOrigin(state, s.run.start.UnixMs)
}

// advance proposes a note and starts the jobs that are due.
func (s *Uploader) advance(r *run, now port.Instant) {
	if r.forked {
		s.proposeNote(logentry.BackupNote{History: r.history, Ends: true}, s.ports.unixMs())
		return
	}
	state := s.env.Machine().BackupProgress()
	n := r.note(s.env.Machine().Format())
	n.Place = s.place()
	if n.Uploaded != state.Uploaded || n.Uploads != state.Uploads || n.Place != state.Place {
		s.proposeNote(n, cmp.Or(r.tip.UnixMs, s.ports.unixMs()))
	}
	if !s.busy && now >= r.uploadAt && s.encryptionRecorded() {
		s.upload(r, now)
	}
	switch {
	case s.listing:
	case r.origin.lookupDue(now):
		s.lookUpOrigin(r)
	case r.origin.due:
	case now >= r.probeAt:
		s.startAudit(r, now)
	case now >= r.pruneAt && r.probed && r.fullBackup.Index > 0 && s.env.Config().BackupKeep > 0:
		s.prune(r)
	}
}

// proposeNote proposes a note, unless one is in flight. A later tick retries after a failure.
func (s *Uploader) proposeNote(n logentry.BackupNote, unixMs int64) {
	if !s.proposing {
		s.proposing = true
		s.propose(&n, unixMs, func(core.Applied, error) { s.proposing = false })
	}
}

var (
	markGap = mark.Rare(
		"entries leave the WAL before they are uploaded, so a full backup follows")
	markReplayedWAL = mark.Rare("entries that Raft no longer has are uploaded by a WAL replay")
)

// upload uploads the entries up to the published view, and then the view itself if that is due.
// After a gap it starts with the full backup.
func (s *Uploader) upload(r *run, now port.Instant) {
	if !r.origin.due && r.sent.Index > 0 && r.sent.Index < s.log.Segments()[0].Before {
		s.skipLostEntries(r, wal.ErrGone)
	}
	if r.origin.due {
		s.uploadOrigin(r, now)
		return
	}
	view := s.views.AcquireView()
	defer view.Release()
	index, _ := view.Applied()
	point := archive.Point{Index: index, Revision: view.Revision(), UnixMs: s.ports.unixMs()}
	linked := view.Format() >= format.BackupLinks
	kind, due := s.fullBackups.due(r, point, view.BackupProgress().Written, linked)
	if s.flush != nil {
		// A stop waits for a full backup only if the log alone restores nothing.
		kind = archive.FullBackup
		due = r.needsFullBackup() && !s.fullBackups.busy
		point.UnixMs = cmp.Or(s.flush.endUnixMs, point.UnixMs)
	}
	if due {
		s.fullBackups.pin(kind, view, point)
	} else if r.sent.Index == 0 || r.sent.Index >= view.BackupProgress().Written {
		return
	}
	to := r.sent
	to.Point = point
	if linked {
		to.id = archive.LinkID(r.sent.id, point, view.StateHash())
	}
	if r.sent.Index == 0 {
		// Log uploads resume from here, while the full backup is in flight.
		to.gapEnd = index
		r.sent = to
	}
	if r.sent.Index >= index {
		s.fullBackups.upload(r)
		return
	}
	r.uploadAt = now.Add(s.env.Config().Limits.UploadInterval)
	s.uploadLog(r, to, view.StateHash(), due)
}

// uploadLog uploads the entries up to a position. pinned means that the state there is pinned. It
// is uploaded only after the entries, so that there is no avoidable gap before it.
func (s *Uploader) uploadLog(r *run, to position, stateHash uint64, pinned bool) {
	from := r.sent
	o := s.ports.object(r.history, archive.Log, to)
	o.First = from.Index + 1
	o.Prev = from.id
	content := logContent{
		object:    o,
		stateHash: stateHash,
		log:       s.log,
		readBytes: int64(s.env.Config().Limits.ReadBackChunks * s.env.Config().ChunkBytes),
	}
	if from.Index >= s.log.Floor() {
		content.reader = r.reader
		content.terms = s.log.TermsFrom(from.Index)
	}
	markReplayedWAL.HitIf(content.reader == nil)
	bucket := s.ports.Backup.Bucket
	var err error
	s.busy = true
	r.recordAttempt(o)
	upload := func() { o.Stored, err = bucket.Put(o.Name(), content.write) }
	done := func() {
		s.busy = false
		var readErr *walReadError
		switch {
		case s.run != r:
		case errors.As(err, &readErr):
			r.readFailures++
			if r.readFailures >= maxReadFailures || errors.Is(readErr.error, wal.ErrGone) {
				s.skipLostEntries(r, readErr.error)
			}
		case err != nil:
			r.report(s.env, taskLog, err)
		default:
			r.report(s.env, taskLog, nil)
			r.readFailures = 0
			to.logBytes += o.Stored
			r.sent = to
			if r.tip == from {
				r.tip = to
			}
			if pinned {
				s.fullBackups.upload(r)
			}
			return
		}
		if pinned {
			s.fullBackups.release()
		}
	}
	// The entries are read from the WAL, which may not have all that is applied.
	s.log.AfterEntrySync(to.Index, func() { s.ports.Backup.LogLane.Run(upload, done) })
}

var markBridged = mark.Staged("a leader that lacks entries continues an unrecorded log segment")

// skipLostEntries continues after entries that the WAL lacks, which makes a full backup due. Unless
// a predecessor has uploaded them, the object names show a gap.
func (s *Uploader) skipLostEntries(r *run, cause error) {
	switch {
	case !r.probed && r.sent.Index < r.start.Index && s.env.Now() < r.routineAt && s.flush == nil:
		return // the first probe may find a bridge
	case r.bridge.Index > r.sent.Index:
		markBridged.Hit()
		r.sent = r.bridge
	case r.origin.tail.Index > r.sent.Index:
		r.inheritTail()
	default:
		markGap.Hit()
		s.env.Log(port.Warn, "the backups have a gap: entries were purged from the WAL before they "+
			"were uploaded. A new full backup follows; `detcdutl backup list` shows what can be "+
			"restored", "after-revision", r.sent.Revision, "after-entry", r.sent.Index, "error", cause)
		r.sent = position{}
	}
	r.readFailures = 0
	r.uploadAt = s.env.Now()
	r.fullBackupAt = s.env.Now()
}
