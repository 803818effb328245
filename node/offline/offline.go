// Package offline works on the data of members that do not run. It reads, verifies and compares it,
// finds what is intact in damaged data, and begins new clusters with it: after a loss of the
// majority, from an earlier point in time, or from a backup. Its functions take a member's disks.
// The methods of Data call them, and add what an operator is to be told.
//
// It judges data with the code of a start (package node), and touches disks through port.Disk
// alone. Which directories there are, and that no member runs there meanwhile, is its callers'
// matter.
//
// Concurrency: each function is for one caller at a time, and blocks for as long as reading takes.
package offline

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
)

// Data is what one member has on its disks, and how people and commands call the places.
type Data struct {
	Log, Snapshots port.Disk
	// Dir is the data directory. LogDir is where its log is, if that is apart, as a command has to
	// name it; else it is empty.
	Dir, LogDir string
	// LogAt, SnapshotsAt and NotesAt are the directories in which these files really are.
	LogAt, SnapshotsAt, NotesAt string
	// LogGuessed says that nobody has named LogAt: it is where the member had its log. If the data
	// directory is a copy, another member may write there by now.
	LogGuessed bool
	// Lived is node.Config's.
	Lived bool
	// Damaged says whether an error tells that data on a disk is not what was written
	// (wal.ErrCorrupt), or can't be read any more. The latter only the disk's maker knows.
	Damaged func(error) bool
	// Corrupt says whether the others have found the state of a member wrong (node.ErrDiffers), which
	// no checksum shows. Nil: nobody knows.
	Corrupt func(port.MemberID) error
	Logger  port.Logger
	Means
}

// Means are what a tool has to work with.
type Means struct {
	// Limits are node.Config's, and say how much stays in memory. Scratch is node.Ports'.
	Limits  node.Limits
	Scratch func() (port.File, error)
	// Observer, unless nil, is told of the entries that a new cluster counts as committed.
	Observer node.Observer
	// SegmentBytes is the size of the WAL segments that Recover writes, or 0 for the default.
	SegmentBytes int64
}

// CorruptName is the note that says that a member's state was found wrong.
const CorruptName = "CORRUPT"

// checkNotCorrupt refuses the data of a member whose state was found wrong.
func (d *Data) checkNotCorrupt(id wal.Identity) error {
	if d.Corrupt == nil {
		return nil
	}
	err := d.Corrupt(port.MemberID(id.Member))
	if errors.Is(err, node.ErrDiffers) {
		return fmt.Errorf("%w. Use another member's data. To use this data anyway, remove the "+
			"file %s", err, filepath.Join(d.NotesAt, CorruptName))
	}
	return err
}

func (d *Data) ports() node.Ports {
	return node.Ports{WALDisk: d.Log, SnapshotDisk: d.Snapshots, Logger: d.Logger, Scratch: d.Scratch,
		Observer: d.Observer}
}

// config is that of the member whose data it is.
func (d *Data) config(id wal.Identity) node.Config {
	return node.Config{ID: port.MemberID(id.Member), ClusterID: id.Cluster, Lived: d.Lived, Limits: d.Limits}
}

// ErrNoData is returned for a data directory in which no member has written anything yet.
var ErrNoData = errors.New("the directory contains no member data yet")

// Held is what a member's data holds.
type Held struct {
	*Holdings
	Identity wal.Identity
	Compared []Versus // the other directories that it was compared with
	Early    *Early   // nil: the log goes as far as its member had written it
	// Corrupt says that the state was found wrong. One may look at it, but begin nothing with it.
	Corrupt error
	data    *Data
}

// Close is that of Holdings.
func (h *Held) Close() {
	if h.Holdings != nil {
		h.Holdings.Close()
	}
}

// Whole is that of Holdings. After an error there are no Holdings any more.
func (h *Held) Whole(drop bool) error {
	err := h.Holdings.Whole(drop)
	if err == nil {
		return nil
	}
	h.Close()
	h.Holdings = nil // there may be no memory for two states
	return h.data.withSalvageAdvice(err)
}

// Alone is that of Holdings, unless the state was found wrong.
func (h *Held) Alone(self uint64) (*statemachine.View, error) {
	if h.Corrupt != nil {
		return nil, h.Corrupt
	}
	return h.Holdings.Alone(self)
}

// Read reads what there is. certain is the function Read's. Errors: ErrLaterEntries, if one of the
// others has later entries, and ErrNoData.
func (d *Data) Read(committedOnly bool, others Others) (*Held, error) {
	summary, err := wal.Verify(d.Log)
	if errors.Is(err, port.ErrNotExist) && !d.Lived {
		return nil, fmt.Errorf("%s: %w", d.Dir, ErrNoData)
	}
	if err != nil {
		return nil, d.withSalvageAdvice(fmt.Errorf("read the WAL in %s: %w", d.LogAt, err))
	}
	held := &Held{Identity: summary.Identity, Corrupt: d.checkNotCorrupt(summary.Identity), data: d}
	if held.Compared, err = others.compare(d, summary.Identity, summary.End()); err != nil {
		return nil, err
	}
	held.Early, err = readAllowingShortWAL(d.ports(), func(ports node.Ports) (err error) {
		held.Holdings, err = Read(d.config(summary.Identity), ports, committedOnly)
		return err
	})
	if err != nil {
		return nil, d.withSalvageAdvice(err)
	}
	return held, nil
}

// ExamineLog examines the log, as wal.Examine does.
func (d *Data) ExamineLog(opts wal.Examination) (summary *wal.Summary, err error) {
	if opts.Reach, err = wal.ReadReach(d.Snapshots); err != nil {
		opts.Reach = nil // the log can be read without it
	}
	summary, err = wal.Examine(d.Log, opts)
	if errors.Is(err, port.ErrNotExist) {
		return nil, fmt.Errorf("there is no WAL in %s: %w", d.LogAt, err)
	}
	return summary, err
}
