package shipper

import (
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

// BackupPorts are what a member needs to ship its log to a bucket. All are required, and so is
// Ports.Calendar.
type BackupPorts struct {
	Bucket port.Bucket
	// LogLane uploads the log. BaseLane uploads whole states and prunes, which may take long.
	LogLane, BaseLane port.Lane
	// NewHistory makes a name that no history has had: random letters and digits.
	NewHistory func() string
}

// BackupStatus is how the backups stand.
type BackupStatus struct {
	// On says that this member was given a bucket. Else all other fields are zero.
	On bool
	// History is the name of the cluster's backups in the bucket; empty: it has none yet.
	History string
	// Unshipped is the age of the oldest entry that is not known to be in the bucket; 0: none is.
	Unshipped time.Duration
	// Problem describes all current failures. Only a leader knows of any.
	Problem string

	Failing [taskCount]bool
}

// Shipper is the duty to ship committed entries to a bucket: see archive/DESIGN.md. The leader
// ships. The others keep the log that is not shipped, and tell how old it is.
type Shipper struct {
	env    *core.Env
	ports  *Ports
	views  *state.Views
	writer *raftlog.Log
	// formatObstacle explains why the format version stays too old for backups.
	formatObstacle func() error
	propose        func(*statemachine.ShipNote, int64, func(core.Applied, error))

	run   *shipRun // nil unless this member leads a cluster that has a history
	bases bases
	// blocked is why this leader can't start a run.
	blocked taskFailures
	// busy says that the log's lane has work, maybe of a run that is over. Nothing is queued
	// behind it, so a bucket that hangs costs no memory.
	busy bool
	// noting says that a note is on its way into the log.
	noting bool
	// level is the last time at which nothing waited or more was shipped, or this member's first
	// tick. shipped is the state's at the last tick.
	level   port.Instant
	shipped uint64
	ticked  bool
}

// Ports are the ports of continuous backup.
type Ports struct {
	// Backup is nil if the member makes no backups.
	Backup   *BackupPorts
	Calendar port.Calendar
}

// Hooks are what continuous backup asks other layers.
type Hooks struct {
	// FormatObstacle explains why the format version stays too old for backups, or returns nil.
	FormatObstacle func() error
	// LowOnSpace reports that the member is not known to have space for more data.
	LowOnSpace func() bool
}

// New returns the continuous backup task.
func New(
	c *core.Env, ports *Ports, hooks Hooks, w *raftlog.Log, v *state.Views, p core.Proposer,
) *Shipper {
	return &Shipper{
		env:            c,
		ports:          ports,
		views:          v,
		writer:         w,
		formatObstacle: hooks.FormatObstacle,
		propose:        p.ProposeBackupNote,
		bases:          bases{env: c, ports: ports, lowOnSpace: hooks.LowOnSpace},
	}
}

// RequestFullBackup makes a full backup due at a leader that is uploading.
func (s *Shipper) RequestFullBackup() {
	if s.run != nil {
		s.run.Base = archive.Object{}
	}
}

// Activity reports whether the log worker is busy, and whether a full backup pins a view.
func (s *Shipper) Activity() (logBusy, pinsView bool) { return s.busy, s.bases.held != nil }

// shipRun is what one leader knows of one history in one term.
type shipRun struct {
	history string
	// Survey is what was found in the bucket, and what was put there since. Tip is what a restore
	// reaches.
	archive.Survey
	surveyed bool
	// sent is where the next object of the log begins. It is ahead of Tip while the base that
	// follows a gap is on its way. Index 0: there is no log to go on with.
	sent archive.Point
	// offered is the last entry that this leader, or one before it, may have uploaded.
	offered uint64
	// forked says that the bucket has entries which this log has not had.
	forked bool
	// unnoted is where the bucket ended at first, if no leader had noted that. Mostly one has died
	// before it could. But the entries may be of another log, so a base is to follow them.
	unnoted uint64
	// unread is how often in a row the log could not be read.
	unread int

	reader                  *wal.EntryReader // touched by the lane only
	shipAt, surveyAt        port.Instant
	baseAt, etcdAt, pruneAt port.Instant // not before then
	probeAt                 port.Instant
	missingUntil            port.Instant // missing objects are reported at least until then
	taskFailures
}

func (s *Shipper) BeginTerm(uint64) {
	s.run = nil
	s.blocked = taskFailures{}
}

func (s *Shipper) Stop() {
	s.run = nil
	s.bases.giveUp()
}

func (s *Shipper) Tick(now port.Instant) {
	if s.ports.Backup == nil {
		return
	}
	state := s.env.Machine().Shipping()
	if !s.ticked || state.History != "" && !state.Behind() || state.Shipped > s.shipped {
		s.level, s.ticked = now, true
	}
	s.shipped = state.Shipped
	s.bases.watch()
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
		if s.run = nil; !s.noting {
			s.note(statemachine.ShipNote{History: s.ports.Backup.NewHistory()}, s.ports.unixMs())
		}
		return
	}
	if s.run == nil || s.run.history != state.History {
		s.run = &shipRun{history: state.History, reader: s.writer.NewEntryReader(),
			offered: s.writer.LastTermStart() - 1,
			shipAt:  now, surveyAt: now, baseAt: now, etcdAt: now, pruneAt: now}
	}
	s.advance(s.run, now)
}

// advance begins what is due.
func (s *Shipper) advance(r *shipRun, now port.Instant) {
	if r.forked {
		s.note(statemachine.ShipNote{History: r.history, Ends: true}, s.ports.unixMs())
		return
	}
	// A note would make the next leader trust entries for which this one still owes a base.
	owesBase := r.Base.Index > 0 && r.Base.Index <= r.unnoted
	if r.surveyed && !owesBase && r.Tip.Index != s.env.Machine().Shipping().Shipped {
		at := r.Tip.UnixMs
		if r.Tip.Index == 0 {
			at = s.ports.unixMs()
		}
		s.note(statemachine.ShipNote{History: r.history, Shipped: r.Tip.Index}, at)
	}
	switch {
	case s.busy:
	case now >= r.surveyAt && (!r.surveyed || !s.bases.busy && r.sent.Index > 0):
		// Not between a gap and its base: the survey would lead back before the gap.
		s.survey(r)
	case r.surveyed && now >= r.shipAt:
		s.ship(r, now)
	}
	if r.surveyed && r.Tip.Index > 0 && now >= r.pruneAt {
		s.bases.prune(r)
	}
	if r.surveyed && r.Base.Index > 0 && now >= r.probeAt && (now < r.surveyAt || r.sent.Index == 0) {
		s.bases.probe(r)
	}
}

func (p *Ports) unixMs() int64 { return p.Calendar.Date().UnixMilli() }

// note proposes a note, unless one is on its way. What comes to nothing is due again.
func (s *Shipper) note(n statemachine.ShipNote, unixMs int64) {
	if !s.noting {
		s.noting = true
		s.propose(&n, unixMs, func(core.Applied, error) { s.noting = false })
	}
}

var (
	markForked = mark.Staged("a leader finds entries in the bucket that its log has not had")
	markGap    = mark.Rare("entries leave the log before they are shipped: a new base follows")
	markReread = mark.Rare("entries are shipped from before what raft knows of the log")
)

// survey finds out where the backups end: at the beginning of a term, and then now and again, as
// somebody may have removed objects.
func (s *Shipper) survey(r *shipRun) {
	bucket, history := s.ports.Backup.Bucket, r.history
	var found archive.Survey
	var err error
	s.busy = true
	s.ports.Backup.LogLane.Run(func() { found, err = archive.TakeSurvey(bucket, history) }, func() {
		// From now: a list that takes long to fail must leave the log its turn.
		s.busy, r.surveyAt = false, s.env.Now().Add(s.env.Config().Limits.ShipInterval)
		if s.run != r || !r.report(s.env, taskSurvey, err) {
			return
		}
		// Either there is a later leader, and no note of this one is committed any more, or a
		// cluster was started from copies of the disks.
		if r.forked = found.Highest > r.offered; r.forked {
			markForked.Hit()
			s.env.Log(port.Warn, "the bucket has entries that are not in this leader's Raft log; if "+
				"it is still the leader, backups continue as a new history", "history", history)
			return
		}
		if !r.surveyed && found.Tip.Index > s.env.Machine().Shipping().Shipped {
			r.unnoted = found.Tip.Index
		}
		// The uploads that follow repair the newest state, not the past. So the problem stays for
		// a survey interval, long enough for an alert, even if the next survey comes early.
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
		r.take(s.env, found)
		r.probeAt = s.env.Now().Add(s.bases.probeInterval())
		r.surveyAt = s.env.Now().Add(s.env.Config().Limits.SurveyInterval)
	})
}

// take goes on from what a survey has found. That may be an upload whose answer was lost: it is
// not tried again, so its problem ends here.
func (r *shipRun) take(c *core.Env, found archive.Survey) {
	for t, arrived := range [...]bool{taskLog: found.Tip.Index > r.Tip.Index,
		taskBase: found.Base.Index > r.Base.Index, taskEtcd: found.Etcd.Index > r.Etcd.Index} {
		if arrived {
			r.report(c, task(t), nil)
		}
	}
	r.Survey, r.sent, r.surveyed = found, found.Tip, true
}

// ship uploads the entries up to the published state, and then that state if a base is due. Where
// the log does not lead on from the backups, it begins with the base.
func (s *Shipper) ship(r *shipRun, now port.Instant) {
	if r.sent.Index > 0 && r.sent.Index < s.writer.Segments()[0].Before {
		s.lose(r, wal.ErrGone)
	}
	view := s.views.AcquireView()
	defer view.Release()
	index, _ := view.Applied()
	at := archive.Point{Index: index, Revision: view.Revision(), UnixMs: s.ports.unixMs()}
	kind, due := s.bases.due(r, at, view.Shipping().Written)
	switch {
	case r.sent.Index == 0 || r.sent.Index >= index:
		if due {
			s.bases.hold(kind, view, at)
			s.bases.upload(r)
		}
	case due || r.sent.Index < view.Shipping().Written:
		if due {
			s.bases.hold(kind, view, at)
		}
		r.shipAt = now.Add(s.env.Config().Limits.ShipInterval)
		s.uploadLog(r, at, view.StateHash(), due)
	}
}

// readTries is how often entries are read before they count as lost. The process may be out of
// descriptors for a moment, and the end of a log that is being written may look damaged.
const readTries = 3

// uploadLog uploads the entries up to a point. held says that a state of that point is to follow:
// only then, so that no leader finds a base with a gap before it that need not be.
func (s *Shipper) uploadLog(r *shipRun, to archive.Point, stateHash uint64, held bool) {
	from := r.sent
	o := archive.Object{History: r.history, Kind: archive.Log, First: from.Index + 1, Point: to}
	content := logContent{object: o, stateHash: stateHash, log: s.writer,
		readBytes: int64(s.env.Config().Limits.ReadBackChunks * s.env.Config().ChunkBytes)}
	if from.Index >= s.writer.Floor() {
		content.reader, content.terms = r.reader, s.writer.TermsFrom(from.Index)
	}
	markReread.HitIf(content.reader == nil)
	bucket := s.ports.Backup.Bucket
	var err error
	s.busy, r.offered = true, max(r.offered, to.Index)
	s.ports.Backup.LogLane.Run(func() { o.Stored, err = bucket.Put(o.Name(), content.write) }, func() {
		s.busy = false
		var unread *unreadError
		switch {
		case s.run != r || r.sent != from:
		case errors.As(err, &unread):
			if r.unread++; r.unread >= readTries || errors.Is(unread.error, wal.ErrGone) {
				s.lose(r, unread.error)
			}
		case r.report(s.env, taskLog, err):
			r.unread = 0
			if r.sent, r.LogStored = to, r.LogStored+o.Stored; r.Tip == from {
				r.Tip = to
			}
			if held {
				s.bases.upload(r)
			}
			return
		}
		if held {
			s.bases.drop()
		}
	})
}

// lose gives up the entries after those that were sent. The gap shows in the names of the objects.
func (s *Shipper) lose(r *shipRun, why error) {
	markGap.Hit()
	s.env.Log(port.Warn, "the backups have a gap: entries were purged from the WAL before they were "+
		"uploaded. A new full backup follows; `detcdutl backup list` shows what can be restored",
		"after-revision", r.sent.Revision, "after-entry", r.sent.Index, "error", why)
	r.sent, r.shipAt, r.baseAt = archive.Point{}, s.env.Now(), s.env.Now()
}

// NeedsAfter returns the index after which the log is wanted for the backups; 0: it is not.
func (s *Shipper) NeedsAfter() uint64 {
	switch {
	case s.ports.Backup == nil:
		return 0
	case s.run != nil && s.run.surveyed:
		return s.run.sent.Index
	}
	return s.env.Machine().Shipping().Shipped
}

func (s *Shipper) Status() (b BackupStatus) {
	if b.On = s.ports.Backup != nil; !b.On || !s.ticked {
		return b
	}
	state := s.env.Machine().Shipping()
	if b.History = state.History; b.History == "" || state.Behind() {
		// The state's time outlasts a restart. This member's own serves where that has none, or
		// where the clock that gave it was ahead.
		waited := s.ports.unixMs() - state.SinceUnixMs
		if state.SinceUnixMs > 0 && waited >= 0 {
			b.Unshipped = time.Duration(waited) * time.Millisecond
		} else {
			b.Unshipped = s.env.Clock().Now().Sub(s.level)
		}
	}
	if s.run != nil {
		s.run.describe(&b)
	} else {
		s.blocked.describe(&b)
	}
	return b
}
