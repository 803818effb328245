package shipper

import (
	"cmp"
	"errors"
	"time"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/archive"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/raftlog"
	"github.com/detcd/detcd/node/internal/state"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// maxReadFailures is the number of failed WAL reads after which entries count as lost. The process
// may briefly be out of file descriptors, and the tail of a WAL that is being written may look
// damaged.
const maxReadFailures = 3

// BackupPorts are the ports that a member needs for continuous backup. All but Stopped are
// required, and so is Ports.Calendar.
type BackupPorts struct {
	Bucket port.Bucket
	// LogLane uploads the log.
	LogLane port.Lane
	// BaseLane uploads full backups and prunes, which may take long.
	BaseLane port.Lane
	// NewHistory returns a unique name for a history, made of random letters and digits.
	NewHistory func() string
	// Stopped is called when a stopping member no longer waits for the bucket, so that the calls in
	// flight can be cancelled.
	Stopped func()
}

// BackupStatus is the status of continuous backup at one member.
type BackupStatus struct {
	// On is set if the member has a bucket. Otherwise all fields are zero.
	On bool
	// History is the name of the cluster's backups in the bucket, or empty if there is none yet.
	History string
	// Unshipped is the age of the oldest entry that is not known to be in the bucket, or 0.
	Unshipped time.Duration
	// Problem describes all current failures. Only the leader reports any.
	Problem string
	// Failing flags the tasks that currently fail. Causes names them.
	Failing [taskCount]bool
}

// Ports are the ports of continuous backup.
type Ports struct {
	// Backup is nil if the member makes no backups.
	Backup   *BackupPorts
	Calendar port.Calendar
}

func (p *Ports) unixMs() int64 { return p.Calendar.Date().UnixMilli() }

// Hooks are the queries that continuous backup makes of other layers.
type Hooks struct {
	// FormatObstacle explains why the format version stays too old for backups, or returns nil.
	FormatObstacle func() error
	// LowOnSpace reports that the member is not known to have space for more data.
	LowOnSpace func() bool
}

// Shipper is the continuous backup task. The leader uploads. The other members retain the entries
// that are not uploaded, and report their age.
type Shipper struct {
	env   *core.Env
	ports *Ports
	views *state.Views
	log   *raftlog.Log
	// formatObstacle is Hooks.FormatObstacle.
	formatObstacle func() error
	// propose is core.Proposer.ProposeBackupNote.
	propose func(*statemachine.ShipNote, int64, func(core.Applied, error))

	run   *run // nil unless this member leads a cluster that has a history
	bases baseUploader
	// blocked records why this leader cannot start a run.
	blocked taskFailures
	// busy is set while the log lane has a job, possibly of an earlier run. Nothing is queued
	// behind that job, so a bucket that hangs costs no memory.
	busy bool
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
	// shipped is statemachine.Shipping.Shipped as of the last tick.
	shipped uint64
	ticked  bool
}

// New returns the continuous backup task.
func New(
	env *core.Env, ports *Ports, hooks Hooks, log *raftlog.Log, views *state.Views, p core.Proposer,
) *Shipper {
	return &Shipper{
		env:            env,
		ports:          ports,
		views:          views,
		log:            log,
		formatObstacle: hooks.FormatObstacle,
		propose:        p.ProposeBackupNote,
		bases:          baseUploader{env: env, ports: ports, lowOnSpace: hooks.LowOnSpace},
	}
}

// RequestFullBackup makes a full backup due at a leader that is uploading.
func (s *Shipper) RequestFullBackup() {
	if s.run != nil {
		s.run.Base = archive.Object{}
	}
}

// Activity reports whether the log lane is busy, and whether a full backup pins a view.
func (s *Shipper) Activity() (logBusy, pinsView bool) {
	return s.busy, s.bases.pinned != nil
}

// NeedsAfter returns the index after which the backups need the WAL, or 0 if they do not need it.
func (s *Shipper) NeedsAfter() uint64 {
	switch {
	case s.ports.Backup == nil:
		return 0
	case s.run != nil && s.run.surveyed:
		return s.run.sent.Index
	}
	return s.env.Machine().Shipping().Shipped
}

// Status returns the status of the backups, as far as this member knows it.
func (s *Shipper) Status() (b BackupStatus) {
	b.On = s.ports.Backup != nil
	if !b.On || !s.ticked {
		return b
	}
	state := s.env.Machine().Shipping()
	b.History = state.History
	if b.History == "" || state.Behind() {
		// The replicated timestamp survives a restart. The local one is used if there is none, or
		// if it came from a clock that was ahead.
		waited := s.ports.unixMs() - state.SinceUnixMs
		if state.SinceUnixMs > 0 && waited >= 0 {
			b.Unshipped = time.Duration(waited) * time.Millisecond
		} else {
			b.Unshipped = s.env.Clock().Now().Sub(s.progressAt)
		}
	}
	if s.run != nil {
		s.run.fillStatus(&b)
	} else {
		s.blocked.fillStatus(&b)
	}
	return b
}

// BeginTerm ends the run of the previous term. Jobs that are on a lane continue.
func (s *Shipper) BeginTerm(term uint64) {
	if s.ports.Backup != nil {
		s.trackLeadership(term)
	}
	s.run = nil
	s.blocked = taskFailures{}
}

// Stop ends the run of a failed member, and tries to abort the full backup in flight. In a graceful
// stop both continue, for Flush.
func (s *Shipper) Stop() {
	if s.env.Err() == nil {
		return
	}
	s.run = nil
	s.bases.abort()
}

// Tick tracks the progress of the backups. At the leader it also starts the work that is due.
func (s *Shipper) Tick(now port.Instant) {
	if s.ports.Backup == nil {
		return
	}
	state := s.env.Machine().Shipping()
	if !s.ticked || state.History != "" && !state.Behind() || state.Shipped > s.shipped {
		s.progressAt = now
		s.ticked = true
	}
	s.shipped = state.Shipped
	s.bases.maybeAbort()
	if !s.env.IsLeader() || !s.env.AppliedOwnTerm() || s.env.Stopping() || s.env.Err() != nil ||
		s.env.Machine().Phase() == statemachine.Copying {
		return
	}
	if s.env.Machine().Format() < format.Backups {
		s.blocked.report(s.env, taskFormat, s.formatObstacle())
		return
	}
	s.blocked.report(s.env, taskFormat, nil)
	if state.History == "" {
		s.run = nil
		if !s.proposing {
			note := statemachine.ShipNote{History: s.ports.Backup.NewHistory()}
			s.proposeNote(note, s.ports.unixMs())
		}
		return
	}
	if s.run == nil || s.run.history != state.History {
		s.startRun(state.History, now)
	}
	s.advance(s.run, now)
}

func (s *Shipper) startRun(history string, now port.Instant) {
	s.run = &run{
		history:     history,
		reader:      s.log.NewEntryReader(),
		maxUploaded: s.log.LastTermStart() - 1,
		shipAt:      now,
		surveyAt:    now,
		baseAt:      now,
		etcdAt:      now,
		pruneAt:     now,
	}
}

// advance proposes a note and starts the jobs that are due.
func (s *Shipper) advance(r *run, now port.Instant) {
	if r.forked {
		s.proposeNote(statemachine.ShipNote{History: r.history, Ends: true}, s.ports.unixMs())
		return
	}
	// A note would make the next leader trust entries that still need a full backup after them.
	basePending := r.Base.Index > 0 && r.Base.Index <= r.unnotedTip
	if r.surveyed && !basePending && r.Tip.Index != s.env.Machine().Shipping().Shipped {
		unixMs := r.Tip.UnixMs
		if r.Tip.Index == 0 {
			unixMs = s.ports.unixMs()
		}
		s.proposeNote(statemachine.ShipNote{History: r.history, Shipped: r.Tip.Index}, unixMs)
	}
	switch {
	case s.busy:
	case now >= r.surveyAt && (!r.surveyed || !s.bases.busy && r.sent.Index > 0):
		// No survey runs between a gap and its full backup: it would rewind to before the gap.
		s.survey(r)
	case r.surveyed && now >= r.shipAt:
		s.ship(r, now)
	}
	if r.surveyed && r.Tip.Index > 0 && now >= r.pruneAt {
		s.bases.prune(r)
	}
	if r.surveyed && r.Base.Index > 0 && now >= r.probeAt &&
		(now < r.surveyAt || r.sent.Index == 0) {
		s.bases.probe(r)
	}
}

// proposeNote proposes a note, unless one is in flight. A later tick retries after a failure.
func (s *Shipper) proposeNote(n statemachine.ShipNote, unixMs int64) {
	if !s.proposing {
		s.proposing = true
		s.propose(&n, unixMs, func(core.Applied, error) { s.proposing = false })
	}
}

var (
	markForked = mark.Staged("a leader finds entries in the bucket that were never in its log")
	markGap    = mark.Rare(
		"entries leave the WAL before they are uploaded, so a full backup follows")
	markReplayedWAL = mark.Rare("entries that Raft no longer has are uploaded by a WAL replay")
)

// survey lists the bucket to find where the backups end. It runs at the start of a term, and then
// periodically, as objects may have been deleted.
func (s *Shipper) survey(r *run) {
	bucket := s.ports.Backup.Bucket
	history := r.history
	var found archive.Survey
	var err error
	s.busy = true
	s.ports.Backup.LogLane.Run(func() { found, err = archive.TakeSurvey(bucket, history) }, func() {
		s.busy = false
		// The delay starts now, so that a listing that fails slowly does not starve log uploads.
		r.surveyAt = s.env.Now().Add(s.env.Config().Limits.ShipInterval)
		if s.run != r {
			return
		}
		r.report(s.env, taskSurvey, err)
		if err != nil {
			return
		}
		if s.flush != nil && !s.env.IsLeader() &&
			found.Tip.Index >= s.env.Machine().Shipping().Written {
			s.endFlush() // a successor may have uploaded more, which is not a fork
			return
		}
		if found.Highest > r.maxUploaded {
			s.leaveSeries(r)
			return
		}
		if !r.surveyed && found.Tip.Index > s.env.Machine().Shipping().Shipped {
			r.unnotedTip = found.Tip.Index
		}
		// Later uploads make the latest state restorable again, but not earlier ones. So missing
		// objects are reported for a survey interval, which is long enough for an alert, even if
		// the next survey runs early.
		uploaded := r.Tip.Index
		if !r.surveyed {
			uploaded = s.env.Machine().Shipping().Shipped
		}
		if missing := checkIntact(found, uploaded); missing != nil {
			r.report(s.env, TaskIntact, missing)
			r.baseAt = s.env.Now()
			r.missingUntil = s.env.Now().Add(s.env.Config().Limits.SurveyInterval)
		} else if s.env.Now() >= r.missingUntil {
			r.report(s.env, TaskIntact, nil)
		}
		r.adoptSurvey(s.env, found)
		r.probeAt = s.env.Now().Add(s.bases.probeInterval())
		r.surveyAt = s.env.Now().Add(s.env.Config().Limits.SurveyInterval)
	})
}

// leaveSeries ends the uploads to a backup series that has another writer. Either there is a newer
// leader, and this one can commit no more notes, or a cluster was started from copies of the disks.
func (s *Shipper) leaveSeries(r *run) {
	markForked.Hit()
	r.forked = true
	s.env.Log(port.Warn, "the bucket has entries that are not in this leader's Raft log; "+
		"if it is still the leader, backups continue in a new series", "history", r.history)
}

// ship uploads the entries up to the published view, and then the view itself if that is due. After
// a gap it starts with the full backup.
func (s *Shipper) ship(r *run, now port.Instant) {
	if r.sent.Index > 0 && r.sent.Index < s.log.Segments()[0].Before {
		s.startGap(r, wal.ErrGone)
	}
	view := s.views.AcquireView()
	defer view.Release()
	index, _ := view.Applied()
	point := archive.Point{Index: index, Revision: view.Revision(), UnixMs: s.ports.unixMs()}
	kind, due := s.bases.due(r, point, view.Shipping().Written)
	if s.flush != nil {
		// A stop waits for a full backup only if there is no log to continue.
		kind = archive.Base
		due = r.sent.Index == 0 && !s.bases.busy
		point.UnixMs = cmp.Or(s.flush.endUnixMs, point.UnixMs)
	}
	switch {
	case r.sent.Index == 0 || r.sent.Index >= index:
		if due {
			s.bases.pin(kind, view, point)
			s.bases.upload(r)
		}
	case due || r.sent.Index < view.Shipping().Written:
		if due {
			s.bases.pin(kind, view, point)
		}
		r.shipAt = now.Add(s.env.Config().Limits.ShipInterval)
		s.uploadLog(r, point, view.StateHash(), due)
	}
}

// uploadLog uploads the entries up to a point. pinned means that the state at that point is pinned.
// It is uploaded only after the entries, so that no leader finds an avoidable gap before it.
func (s *Shipper) uploadLog(r *run, to archive.Point, stateHash uint64, pinned bool) {
	from := r.sent
	o := archive.Object{History: r.history, Kind: archive.Log, First: from.Index + 1, Point: to}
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
	// While the series advances, a clone finds entries that it lacks, and leaves. During a pause it
	// finds none, and may continue the series first.
	paused := r.advancedAt == 0 ||
		s.env.Now().Sub(r.advancedAt) > 2*s.env.Config().Limits.ShipInterval
	known := r.maxUploaded
	forked := false
	r.maxUploaded = max(r.maxUploaded, to.Index)
	upload := func() {
		if paused {
			// A failed listing must not stop the backups. If it persists, the survey reports it.
			forked, _ = archive.HasLogAfter(bucket, o.History, known)
		}
		if !forked {
			o.Stored, err = bucket.Put(o.Name(), content.write)
		}
	}
	done := func() {
		s.busy = false
		var readErr *walReadError
		switch {
		case s.run != r:
		case forked:
			s.leaveSeries(r)
		case r.sent != from:
		case errors.As(err, &readErr):
			r.readFailures++
			if r.readFailures >= maxReadFailures || errors.Is(readErr.error, wal.ErrGone) {
				s.startGap(r, readErr.error)
			}
		case err != nil:
			r.report(s.env, taskLog, err)
		default:
			r.report(s.env, taskLog, nil)
			r.readFailures = 0
			r.advancedAt = s.env.Now()
			r.sent = to
			r.LogStored += o.Stored
			if r.Tip == from {
				r.Tip = to
			}
			if pinned {
				s.bases.upload(r)
			}
			return
		}
		if pinned {
			s.bases.release()
		}
	}
	// The entries are read from the WAL, which may not have all that is applied.
	s.log.AfterEntrySync(to.Index, func() { s.ports.Backup.LogLane.Run(upload, done) })
}

// startGap skips the entries that are not uploaded, and makes a full backup due. The object names
// show the gap.
func (s *Shipper) startGap(r *run, cause error) {
	markGap.Hit()
	s.env.Log(port.Warn, "the backups have a gap: entries were purged from the WAL before they "+
		"were uploaded. A new full backup follows; `detcdutl backup list` shows what can be "+
		"restored", "after-revision", r.sent.Revision, "after-entry", r.sent.Index, "error", cause)
	r.sent = archive.Point{}
	r.shipAt = s.env.Now()
	r.baseAt = s.env.Now()
}
