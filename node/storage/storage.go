package storage

import (
	"errors"
	"fmt"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/state"
	"github.com/detcd/detcd/node/storage/entrytimes"
	"github.com/detcd/detcd/node/storage/raftlog"
	"github.com/detcd/detcd/node/storage/transfer"
	"github.com/detcd/detcd/node/storage/values"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/store"
)

// Ports are the ports of the storage layer. Those from WallClock on may be nil.
type Ports struct {
	Network  port.Network
	Observer core.Observer
	// SnapshotDisk holds snapshots, value files and the timeline.
	SnapshotDisk port.Disk
	// SnapshotLane writes and deletes snapshots and value files, WatermarkLane writes the timeline,
	// and HistoryLane reads the state for followers.
	SnapshotLane, WatermarkLane, HistoryLane port.Lane

	// WallClock dates snapshots and applied entries.
	WallClock port.WallClock
	// FreeMemory returns unused memory to the operating system.
	FreeMemory func()
	// Compacted reports a finished physical compaction. It may be nil.
	Compacted func(versions uint64, took time.Duration)
	// CheckSnapshotMemory returns an error if the current state and an incoming one, which together
	// take this many bytes, do not fit in memory. It is called on SnapshotLane.
	CheckSnapshotMemory func(bytes int64) error
	// Budget returns the current value of Limits.StoreBytes.
	Budget func() int64
	// CacheBudget returns the current value of Limits.CacheBytes.
	CacheBudget func() int64
}

// Hooks are the calls that Storage makes to other layers.
type Hooks struct {
	// StepPeer steps Raft with a peer's message.
	StepPeer func(from port.MemberID, msg *raftpb.Message) error
	// HandleReady processes Raft's Ready at once.
	HandleReady func()
	// BackedUp returns the index after which continuous backup needs the WAL, or 0.
	BackedUp func() uint64
	// LowOnSpace reports that the member is not known to have space for more data.
	LowOnSpace func() bool
	// MustUnpin reports whether a view with this CompactRevision keeps too many compacted versions.
	MustUnpin func(compacted int64) bool
	// DiskFull reports that the member takes no entries, and must keep its last free space.
	DiskFull func() bool
	// LowOnMemory reports that a restart may lack the memory to replay the WAL.
	LowOnMemory func() bool
	// ValueDamaged reports a value that cannot be read. Any goroutine may call it.
	ValueDamaged func(*store.ValueError)
}

// Tasks are the background tasks of Storage. The event loop decides their order.
type Tasks struct {
	Offers, Transfers, Compactions, Collector, Snapshots, Values core.Applier
	History, Retention, Budget                                   core.Task
}

// Storage owns a member's snapshots and value files, and decides how much of the WAL is retained.
type Storage struct {
	views        *state.Views
	valueDamaged func(*store.ValueError)
	offers       offers
	transfers    Transfers
	compactions  compactionSweep
	history      history
	retention    retention
	collector    collector
	snapshots    snapshotter
	values       valueFiles
	budget       budget
}

// New returns a member's storage. Open must follow.
func New(
	env *core.Env, ports *Ports, hooks Hooks, raft *core.RawNode, log *raftlog.Log,
	views *state.Views, machine *state.Machine,
) *Storage {
	s := &Storage{views: views, valueDamaged: hooks.ValueDamaged}
	s.offers = offers{env: env, views: views}
	s.transfers = Transfers{
		env:         env,
		ports:       ports,
		offers:      &s.offers,
		log:         log,
		values:      &s.values,
		history:     &s.history,
		mustUnpin:   hooks.MustUnpin,
		saving:      s.snapshots.saving,
		stepPeer:    hooks.StepPeer,
		handleReady: hooks.HandleReady,
		report:      raft.SnapshotSent,
	}
	s.transfers.open()
	s.compactions = compactionSweep{env: env, ports: ports, machine: machine, views: views}
	s.history = history{
		env:         env,
		ports:       ports,
		log:         log,
		unusedFiles: s.values.unusedFiles,
	}
	s.retention = retention{
		env:             env,
		ports:           ports,
		log:             log,
		history:         &s.history,
		awaited:         s.transfers.awaited,
		snapshotPending: s.snapshots.pending,
		backedUp:        hooks.BackedUp,
	}
	s.values = valueFiles{
		env:             env,
		ports:           ports,
		machine:         machine,
		log:             log,
		snapshotWriting: s.snapshots.writing,
		diskFull:        hooks.DiskFull,
	}
	s.collector = collector{
		env:        env,
		ports:      ports,
		machine:    machine,
		values:     &s.values,
		history:    &s.history,
		retention:  &s.retention,
		snapshots:  &s.snapshots,
		transfers:  &s.transfers,
		lowOnSpace: hooks.LowOnSpace,
	}
	s.snapshots = snapshotter{
		env:         env,
		ports:       ports,
		views:       views,
		log:         log,
		retention:   &s.retention,
		history:     &s.history,
		values:      &s.values,
		receiving:   s.transfers.receiver.Expecting,
		lowOnMemory: hooks.LowOnMemory,
		diskFull:    hooks.DiskFull,
	}
	s.budget = budget{env: env, ports: ports, values: &s.values}
	return s
}

// Tasks returns the background tasks.
func (s *Storage) Tasks() Tasks {
	return Tasks{
		Offers:      &s.offers,
		Transfers:   &s.transfers,
		Compactions: &s.compactions,
		Collector:   &s.collector,
		Snapshots:   &s.snapshots,
		Values:      &s.values,
		History:     &s.history,
		Retention:   &s.retention,
		Budget:      &s.budget,
	}
}

// Open opens the value files. It blocks.
func (s *Storage) Open() error {
	if err := s.values.open(); err != nil {
		return err
	}
	s.values.external = ExternalOf(&s.values.env.Config().Limits, s.values.files)
	s.values.external.Damaged = s.valueDamaged
	return nil
}

// Load makes the snapshot at mark the member's state, or an empty state if mark is nil. fits may
// refuse a state that takes too much memory. Load blocks.
func (s *Storage) Load(mark *wal.SnapshotMark, fits func(int64) error) (core.SavedSnapshot, error) {
	s.values.external.Fits = fits
	defer func() { s.values.external.Fits = nil }()
	s.views.SetMachine(statemachine.New(), s.values.external)
	if mark == nil {
		return core.SavedSnapshot{}, nil
	}
	if err := s.snapshots.load(*mark); err != nil {
		return core.SavedSnapshot{}, err
	}
	return s.history.latest().SavedSnapshot, nil
}

// Undo deletes the data that Load wrote, and closes the files, after a start was refused. It
// blocks.
func (s *Storage) Undo() error { return s.values.files.Undo() }

// Start renames the files that have old names, and deletes those that the opened WAL does not
// reference. It blocks.
func (s *Storage) Start() error {
	if err := entrytimes.Rename(s.history.ports.SnapshotDisk); err != nil {
		return err
	}
	if err := s.snapshots.sweep(); err != nil {
		return fmt.Errorf("remove old snapshots: %w", err)
	}
	s.values.files.KeepOpen()
	s.compactions.replayEnd = s.history.log.LastIndex()
	return nil
}

// Close closes the value files and discards an unfinished snapshot. All lanes must have ended.
func (s *Storage) Close() error {
	return errors.Join(s.snapshots.abort(), s.transfers.spool.abort(), s.values.files.Close())
}

// Transfers returns the snapshot transfers to and from peers.
func (s *Storage) Transfers() *Transfers { return &s.transfers }

// OfferSnapshot implements raft.Storage.Snapshot.
func (s *Storage) OfferSnapshot() (*raftpb.Snapshot, error) { return s.offers.offer() }

// Install makes a received snapshot, which the WAL has recorded, the member's state.
func (s *Storage) Install(a *transfer.Arrived) {
	s.values.assertFilesExist(a.Machine)
	s.collector.retireState()
	s.views.SetMachine(a.Machine, s.values.external)
	s.views.Invalidate()
	s.views.ResetWatchers()
	s.snapshots.log.InstallSnapshot(core.SavedSnapshot{
		Index: a.Mark.Index,
		Term:  a.Mark.Term,
		Bytes: a.Bytes,
	})
	s.snapshots.installed(a.Files)
}

// EntryApplied counts an entry towards the next snapshot.
func (s *Storage) EntryApplied(e *raftpb.Entry) { s.snapshots.countEntry(raftlog.EntryBytes(e)) }

// Lags reports Backpressure, or that the WAL has outgrown replayTarget during a snapshot.
func (s *Storage) Lags(replayTarget int64) bool {
	return s.Backpressure() || s.snapshots.busy && s.ReplayBytes() > replayTarget
}

// Backpressure reports that values arrive faster than the disk takes them.
func (s *Storage) Backpressure() bool { return s.values.backpressure() }

// AwaitCompaction calls done once an applied compaction has freed its memory.
func (s *Storage) AwaitCompaction(revision int64, done func()) {
	s.compactions.await(revision, done)
}

// Defragment requests a snapshot, and then releases the WAL that no follower needs now.
func (s *Storage) Defragment() {
	s.snapshots.requested = true
	s.retention.defragmenting = true
	s.snapshots.backoff.until = 0 // the operator may have freed space
}

// RenewSnapshot takes a snapshot even if none is due, unless one is in progress or backed off.
func (s *Storage) RenewSnapshot() { s.snapshots.renew() }

// Saving reports whether a snapshot is being written or recorded.
func (s *Storage) Saving() bool { return s.snapshots.saving() }

// ReplayBytes returns how many bytes of entries a restart would apply.
func (s *Storage) ReplayBytes() int64 { return s.snapshots.replayBytes() }

// SnapshotFailures counts the snapshots that could not be written. overdue reports that the last
// attempt failed.
func (s *Storage) SnapshotFailures() (total uint64, overdue bool) {
	return s.snapshots.failures, s.snapshots.backoff.delay > 0
}

// ValueFiles returns the value files, for reading and verification.
func (s *Storage) ValueFiles() *values.Files { return s.values.files }

// SnapshotBefore returns the newest retained snapshot before index, or zero.
func (s *Storage) SnapshotBefore(index uint64) core.SavedSnapshot { return s.history.before(index) }

// RetainsOld reports whether the snapshot at index is retained, and is not the latest.
func (s *Storage) RetainsOld(index uint64) bool { return s.history.retainsOld(index) }

// DropSnapshots stops retaining a damaged old snapshot, and all snapshots before it.
func (s *Storage) DropSnapshots(index uint64) { s.history.damaged = max(s.history.damaged, index) }

// ReplaceSnapshot takes a snapshot in place of the latest one, which is damaged.
func (s *Storage) ReplaceSnapshot(index uint64) {
	s.history.damaged = index
	s.snapshots.renew()
}

// Rewritten reports whether the snapshot at index was rewritten since ForgetRewrite.
func (s *Storage) Rewritten(index uint64) bool { return s.snapshots.rewritten == index }

// ForgetRewrite is called when damage is found: earlier rewrites have not repaired it.
func (s *Storage) ForgetRewrite() { s.snapshots.rewritten = 0 }

// DropSegments deletes the damaged WAL up to index, which the latest snapshot must cover.
func (s *Storage) DropSegments(index uint64) { s.retention.drop(index) }

// Stats describe the background work of Storage.
type Stats struct {
	// RetainBytes is how much of the WAL is retained for followers.
	RetainBytes int64
	// AppliedBytes were applied since the last snapshot began.
	AppliedBytes int64
	// Compacting, Releasing and Defragmenting report work in progress.
	Compacting, Releasing, Defragmenting bool
}

// Stats returns the state of the background work.
func (s *Storage) Stats() Stats {
	return Stats{
		RetainBytes:   s.retention.retainBytes(),
		AppliedBytes:  s.snapshots.bytesSince,
		Compacting:    s.compactions.paused,
		Releasing:     s.retention.releasing,
		Defragmenting: s.retention.defragmenting || s.snapshots.pending(),
	}
}
