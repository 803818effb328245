package storage

import (
	"slices"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/space"
	"github.com/detcd/detcd/node/state"
	"github.com/detcd/detcd/node/storage/raftlog"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine"
)

// snapshotter is the task that writes local snapshots, which bound the WAL and the restart time.
type snapshotter struct {
	core.NopTask
	env       *core.Env
	ports     *Ports
	views     *state.Views
	log       *raftlog.Log
	retention *retention
	history   *history
	values    *valueFiles
	// receiving reports that the leader's snapshot is arriving. No local one begins meanwhile.
	receiving func() bool
	// lowOnMemory is Hooks.LowOnMemory.
	lowOnMemory func() bool
	// diskFull is Hooks.DiskFull.
	diskFull func() bool

	// bytesSince and entriesSince count the entries applied since the last snapshot began. They
	// include the entries replayed at startup. So a member that always exits before a snapshot is
	// due still takes one eventually, and its WAL is bounded.
	bytesSince   int64
	entriesSince uint64
	// bytesBefore is the value of bytesSince when the last snapshot began.
	bytesBefore int64
	// recentBytes is a leaky bucket of the applied bytes: see quietDivisor.
	recentBytes int64
	// quietTicks counts the consecutive ticks in which almost nothing was applied.
	quietTicks int

	// compactRevision is the compact revision of the state in the last snapshot.
	compactRevision int64
	// externalBytes is the size of the values that this state kept outside the store's blocks. The
	// snapshot only references most of them.
	externalBytes int64
	// hasInlineValues reports that the latest snapshot has many inline values that could be in
	// files. An older build or a full disk causes this. Every restart would write these values
	// again.
	hasInlineValues bool

	// requested reports that a snapshot was requested, however little the WAL has grown.
	requested bool
	// busy reports that a snapshot is being written, or recorded in the WAL.
	busy bool
	// file is the snapshot being written, or nil. Only SnapshotLane calls it until the lanes end.
	file *snapshot.Writer
	// pendingContent is the content of that file until the WAL has fsynced its last entry, and else
	// nil.
	pendingContent *statemachine.SnapshotReader
	// rewritten is the index of the last snapshot that was rewritten in place.
	rewritten uint64
	backoff   backoff
	// failures counts the snapshots that could not be written.
	failures uint64
}

const (
	// shrunkPercent is the size, relative to the last snapshot, to which a compaction must shrink
	// the state for a new snapshot to be worth writing.
	shrunkPercent = 75
	// idleTicks is the number of consecutive quiet ticks after which the member is idle.
	idleTicks = 50
	// quietDivisor defines quiet ticks: idleTicks of them apply about dueBytes/quietDivisor. A
	// steady load must not count as idle, or all of its snapshots would be early.
	quietDivisor = 1 << 10
	// earlyDivisor divides the WAL growth that triggers a snapshot, if the member is idle or low on
	// memory.
	earlyDivisor = 4
	// If most of the state is in value files, a snapshot is cheap and shortens a restart much. It
	// is then due once the WAL has grown by both dueBytes/cheapDivisor and cheapFactor times the
	// size of the last snapshot.
	cheapDivisor = 4
	cheapFactor  = 8
	// bytesPerCountedEntry is how much of a small snapshot each entry pays for. It is about what the
	// fsync of a lone write costs anyway.
	bytesPerCountedEntry = 8 << 10
)

// Tick tracks whether the member is idle.
func (s *snapshotter) Tick(port.Instant) {
	s.quietTicks++
	limit := s.dueBytes() / quietDivisor
	if s.recentBytes > limit {
		s.quietTicks = 0
	}
	s.recentBytes = max(0, min(s.recentBytes, limit)-limit/idleTicks)
}

var (
	markSnapshotWaits = mark.Rare("a local snapshot is due while the leader's is being received")

	markSnapshotInlineValues = mark.New(
		"a snapshot is due because the latest one has inline values that are now in files")
)

// AfterApply takes a snapshot if one is due.
func (s *snapshotter) AfterApply(uint64) {
	if s.hasInlineValues && s.values.allowed() && s.values.withinLimit() {
		markSnapshotInlineValues.Hit()
		s.renew()
	}
	if s.busy || s.env.Stopping() || s.backoff.active(s.env.Now(), s.storedBytes) || !s.due() {
		return
	}
	if s.receiving() {
		markSnapshotWaits.Hit()
		return
	}
	s.take(false)
}

// load makes the snapshot at mark the member's state. It blocks.
func (s *snapshotter) load(mark wal.SnapshotMark) error {
	machine, size, err := snapshot.LoadWith(s.ports.SnapshotDisk, mark, s.env.Config().KnownFormat,
		forStartup(s.values.external))
	if err != nil {
		return err
	}
	mustReload, err := s.values.files.Reserve(machine.LastNamedFile())
	if err != nil {
		return err
	}
	if mustReload {
		return s.load(mark)
	}
	s.views.SetMachine(machine, s.values.external)
	// Files after the last referenced one were written just now, from the snapshot's inline values.
	all := machine.Files()
	referenced, _ := slices.BinarySearch(all, machine.LastNamedFile()+1)
	s.reset(core.SavedSnapshot{Index: mark.Index, Term: mark.Term, Bytes: size}, all[:referenced])
	s.hasInlineValues = s.hasInlineValues || referenced < len(all)
	return nil
}

// installed is called once a received snapshot, which references files, is recorded in the WAL and
// has become the member's state.
func (s *snapshotter) installed(files []uint32) {
	s.reset(s.log.Snapshot(), files)
	s.retention.release()
}

// reset records that the state equals the latest snapshot, which references files.
func (s *snapshotter) reset(saved core.SavedSnapshot, files []uint32) {
	s.bytesSince = 0
	s.entriesSince = 0
	s.compactRevision = s.env.Machine().CompactRevision()
	s.externalBytes = s.env.Machine().ExternalValues()
	s.hasInlineValues = !s.values.withinLimit()
	s.history.add(saved, files)
}

// sweep deletes the snapshots that are not retained, including unfinished ones. It blocks.
func (s *snapshotter) sweep() error {
	if err := s.history.open(s.values.files.List()); err != nil {
		return err
	}
	s.history.hasGarbage = false
	return snapshot.RemoveOthers(s.ports.SnapshotDisk, s.history.retained()...)
}

// saving reports whether a snapshot is being written or recorded.
func (s *snapshotter) saving() bool { return s.busy }

// writing is saving without the wait for the WAL, so it is false between back-to-back snapshots.
func (s *snapshotter) writing() bool { return s.file != nil }

// pending reports whether a snapshot has been requested or is being saved.
func (s *snapshotter) pending() bool { return s.requested || s.busy }

// replayBytes returns how many bytes of entries a restart would apply. That includes the entries
// before a snapshot that is still being saved.
func (s *snapshotter) replayBytes() int64 {
	if s.busy {
		return s.bytesBefore + s.bytesSince
	}
	return s.bytesSince
}

// countEntry counts an applied entry.
func (s *snapshotter) countEntry(bytes int64) {
	s.entriesSince++
	s.bytesSince += bytes
	s.recentBytes += bytes
}

// idle reports whether almost nothing has been applied for a while.
func (s *snapshotter) idle() bool { return s.quietTicks >= idleTicks }

// storedBytes returns the size of the state, including the values in files.
func (s *snapshotter) storedBytes() int64 {
	bytes, _ := s.env.Machine().Published().Sizes()
	return bytes
}

// sizes returns the current inputs of the disk space rules.
func (s *snapshotter) sizes() space.Sizes {
	return space.Sizes{
		Snapshot:    s.log.Snapshot().Bytes,
		Replay:      s.replayBytes(),
		Stored:      s.storedBytes(),
		Segment:     s.log.SegmentBytes(),
		FullSegment: s.env.Config().SegmentBytes,
	}
}

// disks returns the member's disks, for measuring.
func (s *snapshotter) disks() disks { return disks{data: s.ports.SnapshotDisk, wal: s.log} }

var (
	markSnapshotShrunk = mark.Rare("a snapshot is taken because a compaction has shrunk the state")
	markSnapshotIdle   = mark.Rare("a snapshot is taken early because the member is idle")
)

// due reports whether a new snapshot is worth its cost.
//
// A restart loads the latest snapshot and applies the WAL after it. Applying is slower than
// loading, so the WAL may grow by the size of the snapshot. A snapshot is due earlier if it is
// cheap or saves much: on an idle member, after a large compaction, and when memory is low.
func (s *snapshotter) due() bool {
	threshold := max(s.dueBytes(), s.log.Snapshot().Bytes)
	if s.env.Machine().ExternalValues() > s.storedBytes()/2 {
		// Most of the state is in value files, which a snapshot does not copy.
		cheap := max(s.dueBytes()/cheapDivisor, cheapFactor*s.log.Snapshot().Bytes)
		threshold = min(threshold, cheap)
	}
	if s.requested || s.bytesSince >= threshold || s.dueByCount() || s.dueForMemory(threshold) {
		return true
	}
	// A full member only seems idle, and needs its last space for the leader's snapshot. Light load
	// looks idle too, so the snapshot must not write more than the WAL that it replaces.
	idle := s.idle() && !s.diskFull() &&
		s.bytesSince >= max(threshold/earlyDivisor, s.log.Snapshot().Bytes)
	shrunk := s.shrunk()
	markSnapshotIdle.HitIf(idle)
	markSnapshotShrunk.HitIf(shrunk)
	return idle || shrunk
}

var markSnapshotCountWaits = mark.New(
	"a snapshot is due by the count of entries, but would write more than they did")

// dueByCount reports whether Config.SnapshotEntries asks for a snapshot, and one is cheap. etcd's
// Raft snapshot has no keys, so its users choose counts that would rewrite the store constantly.
func (s *snapshotter) dueByCount() bool {
	c := s.env.Config()
	if c.SnapshotEntries == 0 || s.entriesSince < c.SnapshotEntries {
		return false
	}
	small := min(int64(c.Limits.SmallSnapshotBytes), int64(s.entriesSince)*bytesPerCountedEntry)
	cheap := s.log.Snapshot().Bytes <= max(s.bytesSince, small)
	markSnapshotCountWaits.HitIf(!cheap)
	return cheap
}

// dueBytes returns the WAL growth that triggers a snapshot of a small state.
func (s *snapshotter) dueBytes() int64 {
	c := s.env.Config()
	return space.SnapshotInterval(c.SnapshotBytes, s.log.SegmentBytes(), c.SegmentBytes)
}

// compactedSince reports whether a physical compaction has finished since the last snapshot.
func (s *snapshotter) compactedSince() bool {
	return s.env.Machine().CompactRevision() > s.compactRevision && !s.env.Machine().Compacting()
}

// shrunk reports whether a finished compaction has removed much of the last snapshot's content.
func (s *snapshotter) shrunk() bool {
	previousBytes := s.log.Snapshot().Bytes + s.externalBytes
	if !s.compactedSince() || previousBytes < s.dueBytes() {
		return false
	}
	return s.storedBytes() <= previousBytes*shrunkPercent/100
}

var markSnapshotLowMemory = mark.Rare(
	"a snapshot is taken early because a restart may lack the memory to replay the WAL")

// dueForMemory reports whether a snapshot is due early, because a restart may lack the memory to
// replay the WAL. threshold is the WAL growth that triggers a snapshot otherwise.
func (s *snapshotter) dueForMemory(threshold int64) bool {
	due := s.bytesSince >= threshold/earlyDivisor && s.lowOnMemory()
	markSnapshotLowMemory.HitIf(due)
	return due
}

// renew takes a snapshot even if none is due. If nothing was applied since the latest snapshot, it
// rewrites that one in place. It does nothing while a snapshot is being saved, received or backed
// off, or while the member stops.
func (s *snapshotter) renew() {
	if s.busy || s.env.Stopping() || s.receiving() || s.backoff.active(s.env.Now(), s.storedBytes) {
		return
	}
	s.take(true)
}

// take streams the published state to disk, in the background. rewrite allows it to rewrite the
// latest snapshot in place.
func (s *snapshotter) take(rewrite bool) {
	if s.env.Err() != nil {
		return // Stop has run, and nothing would release the view
	}
	before := *s // restored in part if the snapshot fails
	s.requested = false
	s.bytesBefore = s.bytesSince
	view := s.views.AcquireView()
	index, term := view.Applied()
	latest := s.log.Snapshot().Index
	if index < latest || index == latest && !rewrite || term == 0 {
		view.Release()
		return
	}
	s.busy = true
	s.bytesSince = 0
	s.entriesSince = 0
	s.compactRevision = view.CompactRevision()
	s.externalBytes = s.env.Machine().ExternalValues()
	s.hasInlineValues = s.hasInlineValues && !(s.values.allowed() && s.values.withinLimit())
	s.retention.reclaim(s.sizes().Target())

	mark := wal.SnapshotMark{Index: index, Term: term, ConfState: view.ConfState()}
	reader := s.env.Config().Limits.SnapshotOf(view) // holds its own reference to the view
	reader.ReferenceFiles = s.values.allowed()
	view.Release()
	s.write(mark, reader, before)
}

// write writes a snapshot file on SnapshotLane and closes reader. Then it records the snapshot in
// the WAL, or backs off.
func (s *snapshotter) write(
	mark wal.SnapshotMark, reader *statemachine.SnapshotReader, before snapshotter,
) {
	disk := s.ports.SnapshotDisk
	files := s.values.files
	sizes := s.sizes()
	reclaim, reclaimed := s.history.reclaimJob(sizes.Target())
	content := &guardedReader{content: syncingReader{reader, files}, disks: s.disks(), sizes: sizes}
	options := snapshotOptions(&s.env.Config().Limits)
	options.Expected = s.log.Snapshot().Bytes
	file := snapshot.NewWriter(disk, s.env.Config().Identity(), mark, content, options)
	s.file = file

	var size, free int64
	var err, valueFilesErr error
	started := false
	step := func() (more bool) {
		if !started {
			started = true
			err = reclaim()
			if err == nil {
				err = checkFreeSpace(disk, sizes)
			}
		}
		if err == nil {
			size, err = file.Step()
		}
		if err != nil {
			free = core.FreeBytes(disk)
			valueFilesErr = files.SyncErr()
		}
		return size == 0 && err == nil
	}
	done := func() {
		_ = reader.Close() // never fails
		reclaimed()
		if s.env.Err() != nil {
			return
		}
		s.file = nil
		if valueFilesErr != nil {
			s.env.Fail(valueFilesErr)
			return
		}
		if err != nil {
			s.history.mayReference(mark.Index, reader.Files())
			s.backOff(before, free, err)
			return
		}
		s.backoff = backoff{}
		s.env.Log(port.Info, "saved snapshot", "snapshot-index", mark.Index, "bytes", size)
		s.record(mark, size, reader.Files())
	}
	// The file waits for its last entry, so no snapshot on disk is ever ahead of the WAL.
	s.pendingContent = reader
	s.log.AfterEntrySync(mark.Index, func() {
		if s.pendingContent != nil {
			s.pendingContent = nil
			s.runSteps(step, done)
		}
	})
}

// Stop gives up a snapshot that waits for the WAL. After a failure it would pin its view forever.
func (s *snapshotter) Stop() {
	if s.pendingContent != nil {
		_ = s.pendingContent.Close() // never fails
		s.pendingContent = nil
		s.file = nil
	}
}

var markValuesBetweenSteps = mark.Rare("values are written between two steps of a snapshot")

// runSteps runs step on SnapshotLane until it returns false or the member fails, and then calls
// done. Values can be written between two steps. All members take a snapshot at about the same
// index: if values waited for its end, all followers would apply backpressure at once, and no write
// could commit.
func (s *snapshotter) runSteps(step func() (more bool), done func()) {
	var more bool
	s.ports.SnapshotLane.Run(func() { more = step() }, func() {
		if !more || s.env.Err() != nil {
			done()
			return
		}
		markValuesBetweenSteps.HitIf(s.values.busy)
		s.runSteps(step, done)
	})
}

// abort discards a snapshot between whose steps the member has stopped. The lanes must have ended.
func (s *snapshotter) abort() error {
	if s.file == nil {
		return nil
	}
	return s.file.Abort()
}

// record records a durable snapshot, which references files, in the WAL. Then it releases the
// segments that the snapshot makes unnecessary.
func (s *snapshotter) record(mark wal.SnapshotMark, size int64, files []uint32) {
	latest := s.log.Snapshot()
	if mark.Index == latest.Index && mark.Term == latest.Term {
		s.busy = false
		s.rewritten = mark.Index
		s.log.SnapshotRewritten(size)
		s.history.rewritten(size, files)
		return
	}
	if mark.Index <= latest.Index {
		// No local snapshot begins while one is received, and both are written on the same lane.
		s.env.Panicf("a local snapshot at index %d follows one at index %d",
			mark.Index, latest.Index)
	}
	s.log.RecordSnapshot(mark, size, func() {
		s.busy = false
		s.history.add(core.SavedSnapshot{Index: mark.Index, Term: mark.Term, Bytes: size}, files)
		s.retention.release()
		s.retention.reclaim(s.sizes().Target())
	})
}

// snapshotOptions returns the options for writing a snapshot file.
func snapshotOptions(l *core.Limits) snapshot.Options {
	return snapshot.Options{BlockBytes: l.SnapshotBlockBytes, SyncBytes: l.SnapshotSyncBytes}
}
