// Package offline reads, verifies, compares and salvages the data of stopped members. It also
// creates new clusters from that data: after quorum loss, from an earlier point in time, or from a
// backup. Its functions take a member's disks. The methods of Data wrap them, and add advice for
// the operator.
//
// It validates data with the startup code of package node, and does all I/O through port.Disk. The
// caller locates the directories, and ensures that no member is using them.
//
// Concurrency: functions block on I/O, and are not safe for concurrent use.
package offline

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/integrity"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/values"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine"
)

// Data is one member's disks, with their paths for use in messages.
type Data struct {
	Log, Snapshots port.Disk
	// Dir is the data directory. LogDir is the separate WAL directory, as a command must specify
	// it, or empty.
	Dir, LogDir string
	// LogAt, SnapshotsAt and NotesAt are the actual directories of the WAL, snapshots and metadata
	// files.
	LogAt, SnapshotsAt, NotesAt string
	// LogGuessed is set if LogAt is the member's recorded WAL directory, not one that the user
	// specified. If the data directory is a copy, another member may be writing there.
	LogGuessed bool
	// HasRun is set if the member has run before; see core.Config.
	HasRun bool
	// Damaged reports whether an error means corrupt data (wal.ErrCorrupt) or unreadable data. Only
	// the disk's implementation can recognize the latter.
	Damaged func(error) bool
	// Corrupt returns integrity.ErrDiffers if the member's state was found to diverge from its
	// peers', which no checksum detects. It may be nil.
	Corrupt func(port.MemberID) error
	Logger  port.Logger
	Resources
}

// Resources are the resources and limits of an offline operation.
type Resources struct {
	// Limits bound memory use, as in core.Config. Scratch creates temporary files, as in
	// node.Ports.
	Limits  core.Limits
	Scratch func() (port.File, error)
	// Observer, unless nil, receives the entries that a new cluster treats as committed.
	Observer core.Observer
	// SegmentBytes is the size of the WAL segments that Recover writes, or 0 for the default.
	SegmentBytes int64
	// BeginBulk, unless nil, calls that method of the value files that a replay of backups fills.
	BeginBulk func(*values.Files)
}

// CorruptName is the name of the file that marks a member's state as diverged.
const CorruptName = "CORRUPT"

// checkNotCorrupt returns an error if the member's state is marked as diverged.
func (d *Data) checkNotCorrupt(id wal.Identity) error {
	if d.Corrupt == nil {
		return nil
	}
	err := d.Corrupt(port.MemberID(id.Member))
	if errors.Is(err, integrity.ErrDiffers) {
		return fmt.Errorf("%w. Use another member's data. To use this data anyway, remove the "+
			"file %s", err, filepath.Join(d.NotesAt, CorruptName))
	}
	return err
}

func (d *Data) ports() node.Ports {
	return node.Ports{WALDisk: d.Log, SnapshotDisk: d.Snapshots, Logger: d.Logger, Scratch: d.Scratch,
		Observer: d.Observer}
}

// config returns the configuration of the member that owns the data.
func (d *Data) config(id wal.Identity) core.Config {
	return core.Config{ID: port.MemberID(id.Member), ClusterID: id.Cluster, HasRun: d.HasRun, Limits: d.Limits}
}

// ErrNoData is returned for a data directory that no member has written to yet.
var ErrNoData = errors.New("the directory contains no member data yet")

// ReadResult is the result of Data.Read.
type ReadResult struct {
	*ReplayedState
	Identity wal.Identity
	Compared []Comparison // other members' directories
	ShortWAL *ShortWAL    // nil if the WAL reaches its watermark
	// Corrupt is set if the state is marked as diverged. It may be inspected, but not restored.
	Corrupt error
	data    *Data
}

// Close closes ReplayedState, if any.
func (h *ReadResult) Close() {
	if h.ReplayedState != nil {
		h.ReplayedState.Close()
	}
}

// CheckComplete calls ReplayedState.CheckComplete. After an error, ReplayedState is nil.
func (h *ReadResult) CheckComplete(drop bool) error {
	err := h.ReplayedState.CheckComplete(drop)
	if err == nil {
		return nil
	}
	h.Close()
	h.ReplayedState = nil // two states may not fit in memory
	return h.data.withSalvageAdvice(err)
}

// ToSingleMember calls ReplayedState.ToSingleMember, unless the state is marked as diverged.
func (h *ReadResult) ToSingleMember(self uint64) (*statemachine.View, error) {
	if h.Corrupt != nil {
		return nil, h.Corrupt
	}
	return h.ReplayedState.ToSingleMember(self)
}

// Read replays the member's data, like the function Read. It returns ErrLaterEntries if one of
// others has later entries, and ErrNoData if there is no data.
func (d *Data) Read(committedOnly bool, others Others) (*ReadResult, error) {
	summary, err := wal.Verify(d.Log)
	if errors.Is(err, port.ErrNotExist) && !d.HasRun {
		return nil, fmt.Errorf("%s: %w", d.Dir, ErrNoData)
	}
	if err != nil {
		return nil, d.withSalvageAdvice(fmt.Errorf("read the WAL in %s: %w", d.LogAt, err))
	}
	held := &ReadResult{Identity: summary.Identity, Corrupt: d.checkNotCorrupt(summary.Identity),
		data: d}
	held.Compared, err = others.compare(d, summary.Identity, summary.End())
	if err != nil {
		return nil, err
	}
	held.ShortWAL, err = readAllowingShortWAL(d.ports(), func(ports node.Ports) (err error) {
		held.ReplayedState, err = Read(d.config(summary.Identity), ports, committedOnly)
		return err
	})
	if err != nil {
		return nil, d.withSalvageAdvice(err)
	}
	return held, nil
}

// ExamineLog calls wal.Examine on the member's WAL.
func (d *Data) ExamineLog(opts wal.Examination) (summary *wal.Summary, err error) {
	opts.Watermark, err = wal.ReadWatermark(d.Snapshots)
	if err != nil {
		opts.Watermark = nil // the WAL is readable without its watermark
	}
	summary, err = wal.Examine(d.Log, opts)
	if errors.Is(err, port.ErrNotExist) {
		return nil, fmt.Errorf("there is no WAL in %s: %w", d.LogAt, err)
	}
	return summary, err
}
